// Undoes every second of 300 orders, each of which has a child.
import { open } from "viewstamp";
import { inFlight, runJob } from "./lib/common.mjs";

const app = await open({ data: "./data" });
let refunds = 0;
app.jobs.work("label", ({ data }) => `label ${data}`, { concurrency: 16 });
async function order(job) {
  await job.step("charge", () => "receipt", { undo: () => void refunds++ });
  const label = await job.child("print", "label", job.data);
  if (job.data % 2 === 1) throw new Error("out of stock");
  return label;
}
app.jobs.work("order", order, { concurrency: 16 });
const outcomes = await inFlight(16, 300, (n) => runJob(app, "order", n, { attempts: 1 }).catch(({ code }) => code));
console.log(outcomes.slice(0, 2), refunds, "refunds");
await app.close();
