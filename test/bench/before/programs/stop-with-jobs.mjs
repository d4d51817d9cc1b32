// Gets SIGTERM while 20 short jobs run.
import { setTimeout } from "node:timers/promises";
import { open } from "viewstamp";
import { range } from "./lib/common.mjs";

const app = await open({ data: "./data", exitOnStop: true });
let [begun, shipped] = [0, 0];
process.on("exit", () => console.log(shipped, "of", begun, "shipped"));
await app.jobs.addMany(
  "order",
  range(20).map((data) => ({ data })),
);
async function order(job) {
  await job.step("charge", async () => {
    if (++begun === 20) process.kill(process.pid, "SIGTERM");
    await setTimeout(500);
  });
  await job.step("ship", () => void shipped++);
}
app.jobs.work("order", order, { concurrency: 20 });
