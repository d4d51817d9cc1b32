// Looks up 5,000 addresses in parallel, each in a small step.
import { open } from "viewstamp";
import { runJob, sum } from "./lib/common.mjs";

const app = await open({ data: "./data" });
app.jobs.work("geocode", async (job) => {
  const lookUp = (_, n) => job.step(`address ${n}`, async () => ({ n, place: [n, -n] }));
  return sum((await Promise.all(Array.from({ length: 5000 }, lookUp))).map(({ n }) => n));
});
console.log(await runJob(app, "geocode", { source: "crm" }));
await app.close();
