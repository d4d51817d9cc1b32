/**
 * Three nodes and a client talk over TCP. A key outlives the primary that stored it.
 * @module
 */
import { equal } from "node:assert/strict";
import { connect, memoryStorage, startReplica } from "viewstamp";
import { kv } from "viewstamp/kv";
import { tcp } from "./tcp.ts";

/** A real cluster has fixed addresses. This one asks the system for free ports. */
async function freeAddresses(ids: string[]): Promise<Record<string, string>> {
  const ignore = { opened() {}, received() {}, closed() {} };
  const listeners = await Promise.all(ids.map(() => tcp.listen("tcp://127.0.0.1:0", () => ignore)));
  await Promise.all(listeners.map((listener) => listener.close()));
  return Object.fromEntries(listeners.map(({ url }, index) => [ids[index], url]));
}

const ids = ["a", "b", "c"];
const options = { cluster: await freeAddresses(ids), machine: kv, transport: tcp };
const nodes = await Promise.all(ids.map((id) => startReplica({ ...options, id, storage: memoryStorage() })));
const client = await connect(options);

await client.put({ key: "greeting", value: "hello over TCP" });
const { primary } = await nodes[0]!.status();
await nodes.find(({ id }) => id === primary)!.stop();
const entry = await client.get("greeting");
console.log(`after the primary ${primary} stopped: ${entry?.value}`);
equal(entry?.value, "hello over TCP");

await client.close();
await Promise.all(nodes.map((node) => node.stop()));
