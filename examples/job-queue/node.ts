/**
 * A node that runs the queue: `node.ts ID CLUSTER`. `viewstamp serve --machine` does the same.
 * @module
 */
import { memoryStorage, startReplica } from "viewstamp";
import jobs from "./machine.ts";

const [id = "", cluster = ""] = process.argv.slice(2);
process.on("disconnect", () => process.exit());
await startReplica({ id, cluster, machine: jobs, storage: memoryStorage() });
