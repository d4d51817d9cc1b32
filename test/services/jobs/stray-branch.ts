// Cancels jobs whose handlers have a branch that is not awaited yet. Then it leaves a rejection of its own unhandled.
import { openTest } from "../../../src/entry/testing.ts";

// Bun has no hook that leaves other rejections alone, so there the application needs a listener of its own.
const ignore = () => {};
if (process.versions.bun) process.on("unhandledRejection", ignore);

const app = await openTest({ handlerWaitMs: 0 });
const aborted = ({ signal }) => new Promise((resolve) => signal.addEventListener("abort", resolve));
const PARTS = [
  (job, name) => job.waitFor(name),
  (job, name) => job.step(name, () => aborted(job).then(() => {})),
  (job, name) => job.step(name, () => aborted(job).then(() => {}), { undo() {} }),
  (job, name) => job.step(name, () => aborted(job).then(() => Promise.reject(new Error("cut short")))),
  (job) => aborted(job),
  (job) => aborted(job).then(() => job.signal.throwIfAborted()),
];
let unwound = 0;
app.jobs.work("q", async (job) => {
  const run = async (name: string) => {
    try {
      await PARTS[job.data[name]](job, name);
      await job.step(`after ${name}`, () => console.log("a step ran after the cancel"));
    } finally {
      if (!job.isUndoing) unwound++;
    }
  };
  void PARTS[1](job, "keeps the job from suspending");
  const branch = run("branch");
  await run("main");
  await branch;
});
for (const branch of PARTS.keys())
  for (const main of PARTS.keys()) {
    const { id } = await app.jobs.add("q", { branch, main });
    await app.advance(10);
    unwound = 0;
    await app.jobs.cancel("q", id);
    await app.advance(5000);
    // The wait of a branch stays open once its handler has ended.
    if (unwound < (branch === 0 ? 1 : 2)) console.log("a finally block was skipped", branch, main);
  }
console.log(`${(await app.jobs.counts("q")).cancelled} cancelled`);
await app.close();
process.off("unhandledRejection", ignore);
void Promise.reject(new Error("the application's own"));
