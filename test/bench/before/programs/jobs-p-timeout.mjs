// Wraps steps, and the work inside steps, in p-timeout.
import pTimeout from "p-timeout";
import { open } from "viewstamp";
import { inFlight, runJob, sum } from "./lib/common.mjs";

const app = await open({ data: "./data" });
async function quote(job) {
  const slow = () => pTimeout(new Promise(() => {}), { milliseconds: 5, fallback: () => 0 });
  const first = await job.step("slow supplier", slow);
  return (
    first +
    (await pTimeout(
      job.step("supplier", async () => job.data),
      { milliseconds: 60_000 },
    ))
  );
}
app.jobs.work("quote", quote, { concurrency: 32 });
console.log(sum(await inFlight(32, 1000, (n) => runJob(app, "quote", n))));
await app.close();
