// Calls a service with axios in steps. It retries a 503, and takes a 404 for an answer.
import { once } from "node:events";
import { createServer } from "node:http";
import axios from "axios";
import { open } from "viewstamp";
import { inFlight, runJob, sum } from "./lib/common.mjs";

const app = await open({ data: "./data" });
const asked = new Set();
const server = createServer(({ url }, response) => {
  const id = Number(url.slice(1));
  response.statusCode = id % 10 === 0 ? 404 : id % 10 === 1 && !asked.has(id) ? 503 : 200;
  asked.add(id);
  response.setHeader("content-type", "application/json").end(JSON.stringify({ points: id }));
}).listen(0, "127.0.0.1");
await once(server, "listening");
const crm = axios.create({ baseURL: `http://127.0.0.1:${server.address().port}`, proxy: false });
async function pointsOf(id) {
  try {
    return (await crm.get(`/${id}`)).data.points;
  } catch (error) {
    if (error.response?.status === 404) return 0;
    throw error;
  }
}
const lookUp = (job) => job.step("fetch", () => pointsOf(job.data), { attempts: 3, backoffMs: 10 });
app.jobs.work("look up", lookUp, { concurrency: 16 });
console.log(sum(await inFlight(16, 500, (id) => runJob(app, "look up", id))));
server.close();
await app.close();
