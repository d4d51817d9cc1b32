// Mails an attachment of 60 kB in 600 parallel steps.
import { open } from "viewstamp";
import { range, runJob, sum } from "./lib/common.mjs";

const app = await open({ data: "./data" });
app.jobs.work("circular", async (job) =>
  sum(await Promise.all(range(600).map((n) => job.step(`mail ${n}`, async () => job.data.attachment[n])))),
);
console.log(await runJob(app, "circular", { attachment: Buffer.alloc(60_000, "invoice") }));
await app.close();
