// Fills the quota with jobs, and then drains the queue.
import { setTimeout } from "node:timers/promises";
import { open } from "viewstamp";
import { range } from "./lib/common.mjs";

const app = await open({ data: "./data", maxStateBytes: 8 << 20 });
const batch = range(100).map(() => ({ data: "x".repeat(500) }));
let refusal;
while (refusal === undefined) await app.jobs.addMany("mail", batch).catch(({ code }) => (refusal = code));
const { waiting } = await app.jobs.counts("mail");
let sent = 0;
app.jobs.work("mail", (job) => job.step("send", () => void sent++), { concurrency: 32 });
while (sent < waiting) await setTimeout(100);
console.log(refusal, "after about", Number(waiting.toPrecision(1)), "jobs, which all ran");
await app.close();
