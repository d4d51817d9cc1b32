/**
 * An ordinary web service that runs in several copies: `service.ts NAME PORT CLUSTER`. The copies share a rate limit, read
 * feature flags from memory, and run a scheduled job once among them. A copy starts and keeps running while the cluster is down.
 * @module
 */
import { createServer } from "node:http";
import { connect } from "viewstamp";
import { connectJobs } from "viewstamp/jobs";
import { type KvMirror, kv } from "viewstamp/kv";

const [name = "", port = "", cluster = ""] = process.argv.slice(2);
const REQUESTS_PER_MINUTE = 5;
const forEver = { timeoutMs: Number.POSITIVE_INFINITY };

const store = await connect({ cluster, machine: kv, lazy: true, sessionTtlMs: 3000 });
const jobs = await connectJobs<{ report: undefined }>({ cluster, lazy: true, sessionTtlMs: 3000 });
let flags: KvMirror | undefined;

/** In an outage the service lets requests through, rather than fail them. */
async function isOverLimit(user: string): Promise<boolean> {
  const counted = store.increment({ key: `requests/${user}`, ttlMs: 60_000 }, { timeoutMs: 2000 });
  return counted.then(
    ({ value }) => value > REQUESTS_PER_MINUTE,
    () => false,
  );
}

createServer(async (request, response) => {
  // A real service takes the user from its authentication.
  const user = String(request.headers["x-user"] ?? "anonymous");
  response.setHeader("content-type", "text/plain");
  if (await isOverLimit(user)) return void response.writeHead(429).end("Too many requests");
  const greeting = flags?.get("flags/french")?.value === "on" ? "Bonjour" : "Hello";
  response.end(`${greeting} from ${name}`);
}).listen(Number(port), "127.0.0.1");

// A job may run again if its worker dies, so this one is safe to repeat: it writes a key named after its slot.
jobs.work("report", async ({ slot, signal }) => {
  await store.put({ key: `reports/${slot}`, value: name, ttlMs: 3_600_000 }, { signal });
});
// Only main.ts opens this channel. A copy must not outlive it.
process.on("disconnect", () => process.exit());

flags = await store.mirror({ prefix: "flags/", maxStaleMs: Number.POSITIVE_INFINITY }, forEver);
// Every copy declares the schedule at every start, and each slot still gives one job.
await jobs.schedule("report", { queue: "report", everyMs: 1000 }, forEver);
await store.register({ key: `copies/${name}`, value: `http://127.0.0.1:${port}` }, forEver);
