/**
 * One copy of the agent's service: a node of the cluster, a worker and a web server.
 * @module
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { open } from "viewstamp";
import { type DurableJob, PermanentError, type StreamSource } from "viewstamp/jobs";
import { ledger } from "./ledger.ts";
import { llm, SOURCES, search, sendMail } from "./model.ts";

const { PORT = "8080", HOST: hostname = "127.0.0.1", VIEWSTAMP_DATA: data = "./data" } = process.env;
const group = "ada"; // the customer, from your login
const stop = new AbortController();
// A dead copy's jobs go on when its session has expired.
const { jobs, machines } = await open({ data, machines: [ledger], sessionTtlMs: 4000, exitOnStop });

await jobs.configure("agent", { groupConcurrency: 2, attempts: 10, retention: { done: { ms: 7 * 86_400_000 } } });
jobs.work("search", (job) => search(String(job.data)), { concurrency: 20 });
jobs.work("agent", runTask, { concurrency: 20 });

async function runTask(job: DurableJob): Promise<string[]> {
  const transcript: string[] = [];
  const say = async (name: string, source: StreamSource<string>): Promise<number> =>
    transcript.push((await job.stream(name, source, { attempts: 6 })).join(""));
  await say("prompt", () => [String(job.data)]);
  const pages = await Promise.all(SOURCES.map((source) => job.child(source, "search", source)));
  for (let turn = 0; turn < 10; turn++) {
    if (!(await job.call(`charge ${turn}`, machines.ledger.charge, job.group!))) throw new PermanentError("no credit");
    await say(`model ${turn}`, ({ signal }) => llm(pages, transcript, signal));
    if (!transcript.at(-1)!.includes("CALL send_mail")) break;
    await say(`question ${turn}`, () => ["May I send this mail?"]);
    const isApproved = await job.waitFor(`approval ${turn}`, { timeoutMs: 86_400_000 });
    await say(`tool ${turn}`, () => (isApproved ? sendMail(`${job.idempotencyKey}/${turn}`) : ["Not approved."]));
  }
  return transcript;
}

const STATUSES: Record<string, 400 | 404 | 409> = { InvalidInput: 400, JobNotFound: 404, JobFailed: 409 };
const web = new Hono().use(bodyLimit({ maxSize: 10_000, onError: (c) => c.text("the task is too long", 413) }));
web.onError((error, c) => c.text(Object(error).code ?? "Error", STATUSES[Object(error).code] ?? 503));
web.get("/", (c) => c.html(readFileSync(new URL("index.html", import.meta.url), "utf8")));
web.get("/credits", async (c) => c.json(await machines.ledger.left(group)));
web.get("/approvals", async (c) => c.json((await jobs.list("agent", { group, awaits: "approval" })).jobs));
const task = web.basePath("/tasks/:id");
task.put("/", async (c, next) => ((await c.req.text()).trim() === "" ? c.text("the task is empty", 400) : next()));
task.put("/", async (c) => c.json(await jobs.add("agent", await c.req.text(), { id: c.req.param("id"), group })));
task.put("/approvals/:turn", async (c) => {
  const { id, turn } = c.req.param();
  return c.json(await jobs.send("agent", id, `approval ${turn}`, (await c.req.text()) === "yes"));
});
task.get("/approvals/:turn", async (c) =>
  c.json((await jobs.stepResult("agent", c.req.param("id"), `approval ${c.req.param("turn")}`)) ?? null),
);
task.get("/state", async (c) => c.json((await jobs.get("agent", c.req.param("id")))?.state ?? null));
task.get("/transcript", async (c) => c.json(await jobs.result("agent", c.req.param("id"))));
task.get("/events", ({ req }) => jobs.events("agent", req.param("id"), new Request(req.raw, { signal: stop.signal })));
const server = serve({ fetch: web.fetch, port: Number(PORT), hostname }, () =>
  console.log(`serving at http://${hostname}:${PORT}/`),
);

async function exitOnStop(): Promise<void> {
  Object.assign(server, { keepAliveTimeout: 1, maxRequestsPerSocket: 1 }); // or a proxy keeps its connections
  stop.abort(); // the browsers resume their streams on another copy
  await once(server.close(), "close");
}
