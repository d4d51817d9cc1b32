// Runs 2,000 jobs of three steps, 64 at a time.
import { open } from "viewstamp";
import { inFlight, runJob, sum } from "./lib/common.mjs";

const app = await open({ data: "./data" });
async function order(job) {
  const receipt = await job.step("charge", () => ({ cents: job.data.cents }));
  await job.step("reserve", () => "shelf 4");
  return job.step("ship", () => receipt.cents);
}
app.jobs.work("order", order, { concurrency: 64 });
console.log(sum(await inFlight(64, 2000, (cents) => runJob(app, "order", { cents }))));
await app.close();
