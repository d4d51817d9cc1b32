// Imports 1,000 pages, each in a step of its own.
import { open } from "viewstamp";
import { repeated, runJob } from "./lib/common.mjs";

const app = await open({ data: "./data" });
app.jobs.work("import", async (job) => {
  let rows = 0;
  for (let page = 0; page < 1000; page++)
    rows += (await job.step(`page ${page}`, async () => ({ page, ids: [page, page + 1] }))).ids.length;
  return rows;
});
console.log(await repeated(3, () => runJob(app, "import", { source: "crm" })));
await app.close();
