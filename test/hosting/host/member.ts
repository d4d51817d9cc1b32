// Shares a directory with the options in its argument, and answers each line of its input with its role after a write.
import process from "node:process";
import { createInterface } from "node:readline";
import { openPatiently } from "./open.ts";

const warnings = [];
const observer = ({ event, text }) => event === "warning" && warnings.push(text);
const app = await openPatiently({ shared: true, observer, onTrouble() {}, ...JSON.parse(process.argv[2]) });
const lock = await app.locks.acquire(`of ${process.pid}`);
for await (const _ of createInterface(process.stdin)) {
  await app.commit({ holding: [lock], writes: [{ key: "k", value: "v" }] });
  console.log(JSON.stringify({ role: app.role, url: app.node?.url, warnings }));
}
await app.close();
