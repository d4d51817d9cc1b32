// One process of `open`, for main.ts. Each IPC message may name some work, and is answered with the totals after it.
import { threadTotals } from "./counters.mjs";

const { open } = await import(process.argv[2]);
const app = await open({ data: "data", ...JSON.parse(process.argv[3]) });
const value = "v".repeat(100);
let serial = 0;
let hasWorker = false;

async function runJob(steps) {
  // Only the process that adds jobs works on them.
  if (!hasWorker)
    app.jobs.work("q", async (job) => {
      for (let step = 0; step < job.data.steps; step++) await job.step(`step ${step}`, () => value);
    });
  hasWorker = true;
  const { id } = await app.jobs.add("q", { steps, value });
  await app.jobs.result("q", id);
}

const repeated = (call) => async (times) => {
  for (let done = 0; done < times; done++) await call();
};

const WORK = {
  // Few keys, so that measuring a growing state, which goes by time, does not count.
  put: repeated(() => app.kv.put({ key: `key/${serial++ % 10}`, value })),
  // A new name each time, so that the lock cache does not answer.
  lock: repeated(() => app.locks.request(`lock/${serial++}`, () => {})),
  job: repeated(() => runJob(0)),
  step: runJob,
  "job of 3 steps": repeated(() => runJob(3)),
};

process.on("disconnect", () => process.exit());
process.on("message", async ({ work, times }) => {
  await WORK[work]?.(times);
  const { role, commit, vid } = await app.node.status();
  process.send({ role, commit, vid, ...(await threadTotals()) });
});
await app.kv.get("ready", { timeoutMs: 60_000 });
process.send("ready");
