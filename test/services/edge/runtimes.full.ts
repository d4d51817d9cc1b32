import { createServer } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { edgeClient } from "../../../src/entry/edge.ts";
import { issueCredential } from "../../../src/hosting/setup/issue-credential.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { launchChromium } from "../../harness/chromium.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { Project } from "../../package/project.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { bundle } from "./bundle.ts";
import { hangingAddress, stopPrimary } from "./support.ts";

const secret = "0123456789abcdef".repeat(4);
const credential = await issueCredential({ secret, subject: "edge", rights: ["admin"] });

/** One module-level client, and what the tests do with it. */
const program = (cluster: string[]) => `
  import { edgeClient } from "./src/entry/edge.ts";
  const { locks, kv } = edgeClient(${JSON.stringify({ cluster, credential, timeoutMs: 60_000 })});
  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  const actions = {
    // Not atomic, so only the lock keeps the count right.
    count: () => locks.request("count", async (lock) => {
      const count = Number((await kv.get("count"))?.value ?? 0) + 1;
      await kv.put({ key: "count", value: String(count), fence: lock.token });
      return count;
    }),
    hold: () => locks.request("long", { ttlMs: 8000 }, async (lock) => {
      await kv.put({ key: "holding", value: new Uint8Array([1]) });
      while (lock.age < 9000 || (await kv.get("finish")) === undefined) await pause(200);
      await lock.renew();
      return lock.signal.aborted;
    }),
    async lose() {
      let signal;
      const error = await locks.request("lost", { ttlMs: 4000 }, async (lock) => {
        ({ signal } = lock);
        await kv.put({ key: "losing", value: "" });
        await new Promise((resolve) => signal.addEventListener("abort", resolve));
      }).catch((error) => error);
      return [error.code, signal.aborted];
    },
  };`;

async function exercise(cluster: Cluster, run: (action: string) => Promise<unknown>): Promise<void> {
  const { kv, locks } = edgeClient({ cluster: cluster.urls, credential });
  const written = (key: string) => until(`${key} is written`, async () => (await kv.get(key)) !== undefined);
  const together = (length: number) => Promise.all(Array.from({ length }, () => run("count")));
  const counts = [await run("count"), await run("count"), await run("count"), ...(await together(12))];

  const holding = run("hold");
  await written("holding");
  const [during] = await Promise.all([together(4), stopPrimary(cluster)]);
  counts.push(...during, await run("count"));
  assert.is(await locks.request("long", { ifAvailable: true }, (lock) => lock), null);
  await kv.put({ key: "finish", value: "" });
  assert.is(await holding, false);
  assert.equal(
    (counts as number[]).sort((a, b) => a - b),
    Array.from({ length: 20 }, (_, at) => at + 1),
  );

  const losing = run("lose");
  await written("losing");
  for (const replica of cluster.replicas.values()) await replica.stop();
  assert.equal(await losing, ["LockLost", true]);
}

test.after.each(cleanUp);

test("a Worker with one module-level client gets its lock in every request", async () => {
  const project = new Project();
  project.write({ "package.json": { private: true } });
  project.install("miniflare@5");
  const { Miniflare, convertV4MiniflareOptions } = createRequire(join(project.folder, "package.json"))("miniflare");
  const cluster = await Cluster.ready(["a", "b", "c"], { secret });
  const { code } = await bundle(`${program([...cluster.urls, await hangingAddress()])}
    export default { fetch: async (request) => Response.json(await actions[request.headers.get("action")]()) };`);
  const options = { modules: true, script: code, compatibilityDate: "2025-01-01", cf: false };
  const worker = new Miniflare(convertV4MiniflareOptions(options));
  afterwards(() => worker.dispose());
  await exercise(cluster, async (action) => {
    const response = await worker.dispatchFetch("http://localhost/", { headers: { action } });
    const text = await response.text();
    assert.is(response.status, 200, text);
    return JSON.parse(text);
  });
});

test("a page in Chromium gets its lock from a cluster on another origin", async () => {
  const [port] = await freePorts(1);
  const origin = `http://127.0.0.1:${port}`;
  const cluster = await Cluster.ready(["a", "b", "c"], { secret, transport: webSocket({ origins: [origin] }) });
  const { code } = await bundle(`${program([...cluster.urls, await hangingAddress()])} globalThis.actions = actions;`);
  const server = createServer((_, response) =>
    response.setHeader("content-type", "text/html").end(`<script type="module">${code}</script>`),
  ).listen(port, "127.0.0.1");
  afterwards(() => server.close());
  const browser = await launchChromium();
  afterwards(() => browser.close());
  const page = await browser.newPage();
  const faults: Error[] = [];
  page.on("pageerror", (error) => faults.push(error));
  await page.goto(origin);
  await exercise(cluster, (action) => page.evaluate(`actions.${action}()`));
  assert.equal(faults, []);
});

test("the bundle stays under 18 kB", async () => {
  const { code } = await bundle('export { edgeClient } from "./src/entry/edge.ts";');
  const { length } = gzipSync(code, { level: 9 });
  assert.ok(length < 18_000, `${length} bytes`);
});

test.run();
