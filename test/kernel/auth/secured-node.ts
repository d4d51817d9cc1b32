// A node with TLS as a process of its own. The first line on stdin holds its settings, and the second one stops it.
import { writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { type Replica, startReplica } from "../../../src/hosting/setup/replica.ts";
import { fileStorage } from "../../../src/kernel/storage/file.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { webSocket } from "../../../transports/websocket.ts";

const tell = (fact: object): void => void writeSync(1, `${JSON.stringify(fact)}\n`);
let replica: Promise<Replica> | undefined;

createInterface({ input: process.stdin })
  .on("line", (line) => {
    if (replica !== undefined) return void replica.then((running) => running.stop()).then(() => process.exit());
    const { data, tls, ...options } = JSON.parse(line);
    const transport = webSocket({ tls });
    replica = startReplica({ ...options, machine: locks, storage: fileStorage(data), transport, observer: tell });
  })
  .on("close", () => process.exit());
tell({ event: "ready" });
