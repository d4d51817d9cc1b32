// Each order takes a step, a sleep, a message, two children and a lock, and then adds 1 to a counter. One in ten fails
// once.
import { open } from "../../../src/entry/app.ts";
import { PermanentError } from "../../../src/entry/jobs.ts";
import { retried } from "./retried.ts";

process.stdin.resume().on("end", () => process.exit());
console.log(JSON.stringify({ event: "started" }));
const app = await retried(() => open({ cluster: process.argv[2]!, sessionTtlMs: 5000 }));

async function order(job): Promise<void> {
  const receipt = await job.step("charge", () => `receipt of ${job.id}`);
  if (job.attempt === 1 && Math.random() < 0.1) throw new Error("a passing failure");
  await job.sleep("cool-off", 500);
  await job.waitFor("approved", { timeoutMs: 1000 });
  const labels = [`${job.id}/0`, `${job.id}/1`];
  const packed = await Promise.all(labels.map((label) => job.child(label, "parcels", label, { attempts: 100 })));
  if (`${packed}` !== `${labels}`) throw new PermanentError(`the children returned ${packed}`);
  const key = job.data.counter;
  await app.locks.request(key, async (lock) => {
    const value = `${Number((await app.kv.get(key))?.value ?? 0) + 1}`;
    const jobs = [{ queue: "mail", data: receipt, attempts: 100 }];
    await job.commit({ holding: [lock], writes: [{ key, value }], jobs, release: true });
  });
}

app.jobs.work("orders", order, { concurrency: 32, onError: () => {} });
app.jobs.work("mail", ({ data }) => data, { concurrency: 32, onError: () => {} });
app.jobs.work("parcels", ({ data }) => data, { concurrency: 32, onError: () => {} });
const replace = ({ data, commit }) => commit({ jobs: [{ queue: "backlog", data, attempts: 100 }] });
app.jobs.work("backlog", replace, { concurrency: 32, onError: () => {} });
await retried(() => app.jobs.schedule("digest", { queue: "mail", everyMs: 1000 }));
for await (const _ of app.kv.watch({ prefix: "counter/", timeoutMs: Infinity }));
