// Logs jobs' data, steps' results and their errors with pino, under each job's tenant.
import { AsyncLocalStorage } from "node:async_hooks";
import pino from "pino";
import { open } from "viewstamp";
import { inFlight, runJob } from "./lib/common.mjs";

const app = await open({ data: "./data" });
const tenants = new AsyncLocalStorage();
const lines = [];
const log = pino({ mixin: () => ({ tenant: tenants.getStore() }) }, { write: (line) => lines.push(JSON.parse(line)) });
async function bill(job) {
  const invoice = await job.step("invoice", () => ({ lines: job.data.items }));
  log.info({ data: job.data, invoice });
  try {
    await job.step("mail", () => Promise.reject(Object.assign(new Error("no mailbox"), { code: "EMAIL" })));
  } catch (err) {
    log.error({ data: job.data, err });
  }
}
app.jobs.work("bill", (job) => tenants.run(job.data.tenant, bill, job), { concurrency: 16 });
await inFlight(16, 1000, (n) => runJob(app, "bill", { tenant: `t${n % 7}`, items: [n] }));
const { message, code } = lines.findLast(({ err }) => err).err;
console.log(lines.filter(({ tenant, data }) => tenant === data.tenant).length, "lines;", message, code);
await app.close();
