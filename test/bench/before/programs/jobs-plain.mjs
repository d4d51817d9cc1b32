// Runs 5,000 jobs without steps.
import { open } from "viewstamp";
import { inFlight, runJob, sum } from "./lib/common.mjs";

const app = await open({ data: "./data" });
app.jobs.work("double", ({ data }) => 2 * data, { concurrency: 64 });
console.log(sum(await inFlight(64, 5000, (n) => runJob(app, "double", n))));
await app.close();
