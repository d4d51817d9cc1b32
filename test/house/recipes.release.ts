// Runs the manual's client recipes, as printed, through an outage. Only their imports are rewritten, and their
// `data` or address becomes the address of the test's node. A server listens on any free port.
//
// Each recipe runs twice at once: against a node that starts late, and against one that stops under it. The outage
// lasts 95 s, because the run-once recipe makes its first call after 60 s and that call fails 30 s later. The whole run
// takes two minutes.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { format } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, startReplica } from "../../mod.ts";
import { viewstampJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { locks } from "../../src/entry/locks.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { root } from "../runtimes.ts";
import { samplesIn } from "./samples.ts";
import { readFile } from "./source.ts";

const OUTAGE_MS = 95_000;
const PAGES = ["locks", "elections", "migrating", "jobs", "state-machines", "kv", "watch", "adapters"];
/** What each long-lived recipe must print once the cluster is back. The others must run to their end. */
const AFTER_OUTAGE = {
  'elect("scheduler")': /leading[\s\S]*scheduler on host 5|scheduler on host 5[\s\S]*leading/,
  runOnce: /sent/,
  "kv.watch(": /the configuration is/,
  "count.live(": /\d/,
  "results.store(": /tea: 1/,
  "client.borrow": /the ticket is yours/,
};

const folder = mkdtempSync(join(tmpdir(), "viewstamp-recipes-"));
const entries = JSON.parse(readFile("deno.json")).exports;
const recipes = [...PAGES.map((page) => `docs/guides/${page}.md`), "docs/recipes/libraries.md"]
  .flatMap((page) => samplesIn(page, readFile(page)))
  // The other programs with an output count on having the cluster to themselves, and programs.test.ts runs them.
  .filter(
    ({ place, output, code }) => !output || (/\/(kv|adapters|locks)\.md/.test(place) && !code.includes("app.commit(")),
  )
  .filter(({ code }) => /await (open|connect(Locks|Jobs)?)(<.*>)?\(/.test(code));
const urls = (await freePorts(2)).map((port) => `ws://127.0.0.1:${port}`);
const isSingleCall = ({ place, output }) => output !== undefined || /\/(kv|adapters|libraries)\.md/.test(place);
const runs = [];
const crashes = [];
process.on("unhandledRejection", (error) => crashes.push(format(error)));
process.chdir(folder);

async function load(code, scope = {}) {
  const resolve = (name) =>
    name.startsWith("viewstamp")
      ? pathToFileURL(join(root, entries[name.replace("viewstamp", ".")]))
      : import.meta.resolve(name);
  const key = `recipe${crypto.randomUUID().slice(0, 8)}`;
  globalThis[key] = scope;
  const body = code
    .replace(/^(declare .*|import .* from "\.\/.*)$/gm, "")
    .replace(/from "(.*)";/g, (_, name) => `from "${resolve(name)}";`);
  writeFileSync(join(folder, `${key}.mts`), `const { ${Object.keys(scope)} } = globalThis.${key};\n${body}`);
  return await import(pathToFileURL(join(folder, `${key}.mts`)).href);
}

/** Starts a recipe, with stand-ins for the application's own functions. */
function start({ place, code, output }, label, url) {
  const run = { name: `${place} (${label})`, place, output, code, lines: [], hasEnded: false };
  const log = (...values) => void run.lines.push(format(...values));
  const scope = {
    console: { log, warn: log, error: log },
    process: { once: () => {}, exit: () => crashes.push(`${run.name} exited`) },
    document: { body: Object.defineProperty({}, "textContent", { set: log }) },
    poll,
    fetch: async () => {},
    refresh: () => sleep(5000, { accessToken: "token" }),
  };
  const access = `cluster: "${url}", onTrouble() {}${isSingleCall(run) ? ", timeoutMs: 600_000" : ""}`;
  const placed = code.replace(/"ws:\/\/[^"]*"/g, `"${url}"`).replace(/data: "\.\/[\w-]*data"/, access);
  load(placed.replace("Server(3000", "Server(0"), scope).then(
    () => (run.hasEnded = true),
    (error) => crashes.push(`${run.name}: ${error.stack}`),
  );
  runs.push(run);
  return run;
}

async function untilWithoutCrash(what, isDone) {
  await until(what, () => isDone() || crashes.length > 0);
  assert.equal(crashes, []);
}

const deskCode = recipes.find(({ code }) => code.includes("const desk")).code;
const { desk } = await load(`${deskCode.slice(0, deskCode.indexOf("const app"))}export { desk };`);
const liveCode = recipes.find(({ code }) => code.includes("count.live(")).code;
const { stock: liveStock } = await load(`${liveCode.slice(0, liveCode.indexOf("await using"))}export { stock };`);
const { poll } = await load(recipes.find(({ name }) => name === "page.ts").modules["poll.ts"]);
const startNode = (url, data) =>
  startReplica({
    id: "a",
    cluster: { a: url },
    machines: [locks, kv, liveStock, viewstampJobs, desk, poll],
    storage: fileStorage(data),
  });
const startClients = (url, label) => recipes.map((recipe) => start(recipe, label, url));
const expectedOf = ({ code }) => Object.entries(AFTER_OUTAGE).find(([text]) => code.includes(text))?.[1];

test("every client recipe survives an outage", async () => {
  assert.is(recipes.filter(expectedOf).length, Object.keys(AFTER_OUTAGE).length);
  const node = await startNode(urls[1], "interrupted");
  const interrupted = startClients(urls[1], "interrupted");
  const isHolding = (text) => interrupted.some(({ lines }) => lines.some((line) => line.includes(text)));
  await untilWithoutCrash(
    () => "the first grants",
    () => ["leading", "the ticket is"].every(isHolding),
  );
  // These are single calls. One that an outage interrupts rejects with an unknown outcome, as their pages say.
  const calls = interrupted.filter(isSingleCall);
  await untilWithoutCrash(
    () => "the single calls",
    () => calls.every(({ hasEnded }) => hasEnded),
  );
  await node.stop();
  startClients(urls[0], "started early");

  await sleep(OUTAGE_MS);
  assert.equal(crashes, []);
  for (const run of runs) run.lines.length = 0;
  await Promise.all([startNode(urls[0], "late"), startNode(urls[1], "interrupted")]);
  // The watch and the live query that were interrupted yield only when something changes.
  const writer = await connect({ cluster: urls[1], machines: [kv, liveStock] });
  await Promise.all([writer.kv.put({ key: "config/size", value: "2" }), writer.stock.add("bolt")]);
  for (const cluster of urls) await (await connect({ cluster, machine: poll })).vote("tea");
  const unfinished = () => runs.filter((run) => !(expectedOf(run)?.test(run.lines.join("\n")) ?? run.hasEnded));
  await untilWithoutCrash(
    () => format(unfinished().map(({ name, lines }) => [name, lines])),
    () => unfinished().length === 0,
  );
});

test.after(() => {
  rmSync(folder, { recursive: true, force: true });
  // The recipes never close their clients and nodes. uvu prints its totals and sets the exit code before this callback
  // runs.
  setImmediate(() => process.exit());
});

test.run();
