// One process of procedures.full.ts. It opens a handle with the options in its first line of input, and then holds a
// lock, watches a key and increments it without a pause. It answers each further line with what has gone wrong so far.
import process from "node:process";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const lines = createInterface(process.stdin)[Symbol.asyncIterator]();
const { library, key, options } = JSON.parse((await lines.next()).value);
const { open } = await import(library);
const app = await open({ observer() {}, onTrouble() {}, exitOnStop: true, ...options });
const failures = [];
const report = (what) => (error) => void failures.push(`${what}: ${error.code}: ${error.message}`);

const lock = await app.locks.acquire(key);
lock.signal.addEventListener("abort", () => report("the lock")(lock.signal.reason));
let [written, seen] = [0, 0];

async function watch() {
  for await (const batch of app.kv.watch({ prefix: key }))
    for (const { value } of batch.entries ?? batch.changes) seen = Number(value);
  throw new Error("it has ended");
}

async function write() {
  for (;;) {
    const { value } = await app.kv.increment({ key });
    if (value !== ++written) throw new Error(`increment number ${written} gave ${value}`);
    await sleep(20);
  }
}

watch().catch(report("the watch"));
write().catch(report("a call"));

for await (const _ of lines) {
  // The report covers a write that began after the question, and its arrival at the watch.
  for (const wanted = written + 2; seen < wanted && failures.length === 0;) await sleep(10);
  await app.commit({ holding: [lock], writes: [{ key: `held/${key}`, value: "" }] }).catch(report("a fenced commit"));
  console.log(JSON.stringify({ event: "report", role: app.role, failures }));
}
process.exit(1);
