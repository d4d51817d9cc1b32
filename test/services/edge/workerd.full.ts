// In workerd, the calls of one module-level client never depend on the I/O of another incoming request.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { readFile } from "../../house/source.ts";
import { Project } from "../../package/project.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { bundle } from "./bundle.ts";

const project = new Project();
project.write({ "package.json": { private: true }, "workerd.capnp": readFile("examples/edge-worker/workerd.capnp") });
project.install(`workerd@${JSON.parse(readFile("examples/edge-worker/package.json")).dependencies.workerd}`);
const workerd = createRequire(join(project.folder, "package.json"))("workerd").default;

/** Each action increments its own key five times, so a batch shows which incoming request its calls belong to. */
const program = (cluster: string) => `
  import { edgeClient } from "./src/entry/edge.ts";
  let credential = "";
  // No retry comes to the rescue of a call whose request or timer was lost.
  const { kv } = edgeClient({ cluster: "${cluster}", credential: () => credential, silenceMs: 600_000 });
  const count = async (key) => (await Promise.all([1, 2, 3, 4, 5].map(() => kv.increment({ key })))).length;
  const waiters = [];
  const actions = {
    count,
    // Ends while its batch is under way, which cancels the subrequest.
    async leave(key) {
      void count(key);
      await scheduler.wait(50);
    },
    // Is terminated while its cohort forms.
    async abort(key, context) {
      void count(key);
      for (let round = 0; round < 3; round++) await undefined;
      context.abort(new Error("terminated on purpose"));
    },
    // Begins its calls when another request resolves a promise. The timer keeps workerd from reporting a hang.
    async follow(key) {
      const timer = setTimeout(() => {}, 600_000);
      await new Promise((resolve) => waiters.push(resolve));
      return count(key).finally(() => clearTimeout(timer));
    },
    waiters: () => waiters.length,
    async lead(key) {
      for (const resolve of waiters.splice(0)) resolve();
      return actions.leave(key);
    },
    // All requests get their credential from one promise, which this request resolves.
    async vault(key) {
      credential = scheduler.wait(300).then(() => "");
      return count(key);
    },
    unbound: () => {
      const { fetch } = globalThis;
      const binding = { fetch: (...all) => fetch.call(binding, ...all) };
      return edgeClient({ cluster: "${cluster}", fetch: binding.fetch }).kv.delete("k").catch(({ code }) => code);
    },
  };
  export default {
    async fetch(request, _, context) {
      const [, action, key] = new URL(request.url).pathname.split("/");
      return Response.json((await actions[action]?.(key, context)) ?? null);
    },
  };`;

/** A Worker, and a proxy in front of its node that never answers a request with a key that begins with "held". */
async function start() {
  const [node] = (await Cluster.ready(["a"])).urls;
  const [proxyPort, workerPort] = await freePorts(2);
  const requests: string[][] = [];
  const held: ServerResponse[] = [];
  const proxy = createServer(async (request, response) => {
    let body = "";
    for await (const chunk of request) body += chunk;
    requests.push(JSON.parse(body).calls?.map((call) => JSON.parse(call.body).key) ?? [JSON.parse(body).key]);
    if (body.includes("held")) return held.push(response);
    const reply = await fetch(node.replace("ws", "http") + request.url, { method: "POST", body });
    response.writeHead(reply.status, { "content-type": reply.headers.get("content-type") }).end(await reply.text());
  }).listen(proxyPort, "127.0.0.1");
  afterwards(() => proxy.close().closeAllConnections());
  project.write({ "dist/worker.js": (await bundle(program(`127.0.0.1:${proxyPort}`))).code });
  const options = { cwd: project.folder, env: { VIEWSTAMP_CLUSTER: "" }, stdio: "ignore" } as const;
  const child = spawn(workerd, ["serve", "workerd.capnp", `--socket-addr=http=127.0.0.1:${workerPort}`], options);
  const exited = once(child, "exit");
  afterwards(() => child.kill("SIGKILL") && exited);
  const run = async (path: string, signal?: AbortSignal) =>
    (await fetch(`http://127.0.0.1:${workerPort}/${path}`, { signal })).text();
  await until("workerd listens", () => run("none").catch(() => undefined));
  const checkRequests = () => {
    for (const keys of requests) assert.equal(keys, Array(5).fill(keys[0]));
  };
  return { run, held, checkRequests };
}

test.after.each(cleanUp);

test("requests that run at once share no batch, and outlive those that end or are cancelled", async () => {
  const { run, held, checkRequests } = await start();
  const stop = new AbortController();
  const cancelled = run("count/held", stop.signal).catch(() => "cancelled");
  await until("a batch is held", () => held.length > 0);
  const all = Array.from({ length: 30 }, (_, at) => run(at % 3 === 0 ? `leave/held${at}` : `count/k${at}`));
  stop.abort();
  assert.equal(await Promise.all([...all, cancelled]), [
    ...all.map((_, at) => (at % 3 === 0 ? "null" : "5")),
    "cancelled",
  ]);
  checkRequests();
});

test("requests that another one wakes, or that share its credential, keep their own batches", async () => {
  const { run, checkRequests } = await start();
  const followers = [run("follow/a"), run("follow/b")];
  await until("both wait", async () => (await run("waiters")) === "2");
  assert.equal(await Promise.all([run("lead/held"), ...followers]), ["null", "5", "5"]);
  assert.equal(await Promise.all([run("vault/c"), run("count/d"), run("count/e")]), ["5", "5", "5"]);
  checkRequests();
});

test("a request that is terminated while its calls gather leaves the client working", async () => {
  const { run, checkRequests } = await start();
  assert.is.not(await run("abort/a").catch(() => "closed"), "null");
  assert.is(await run("count/b"), "5");
  checkRequests();
});

test("an unbound fetch is a mistake in the options", async () => {
  assert.is(await (await start()).run("unbound"), '"InvalidOptions"');
});

test.run();
