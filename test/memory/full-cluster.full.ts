// Fills the state, its reserves, and the tables of sessions, subscriptions and connections at once, on heaps of 128
// MiB.
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { connectLocks } from "../../src/entry/locks.ts";
import { Child } from "../harness/child.ts";
import { HANG_MS } from "../harness/within.ts";
import { getRuntime } from "../runtimes.ts";
import { viewstamp } from "../scenarios/program-nodes.ts";
import { CLI, smallNodes } from "./nodes.ts";
import { rawClient } from "./raw-client.ts";

const HEAP_MIB = 128;
const times = (length: number, make) => Array.from({ length }, (_, index) => make(index));
let unique = 0;

/** Calls in several lanes until each is refused, and resolves to a refusal's text. */
async function fill(lanes: number, call: () => Promise<unknown>) {
  const lane = async () => {
    for (;;) await call();
  };
  const ended = await Promise.allSettled(times(lanes, lane));
  for (const { reason } of ended) assert.is(reason.code, "QuotaExceeded", reason.message);
  return ended[0].reason.message;
}

test("no node dies when everything is full, and all restart", async () => {
  await using nodes = await smallNodes();
  await nodes.start(HEAP_MIB);
  const { cluster } = nodes;
  const options = { cluster, timeoutMs: 300_000, sessionTtlMs: 600_000 };
  await using jobs = await connectJobs(options);
  await using store = await connect({ ...options, machine: kv });
  await using locks = await connectLocks(options);
  const primary = async () => (await nodes.statuses()).find((status) => status?.role === "primary");
  const gauge = async (wanted: string) => (await primary()).gauges.find(({ name }) => name === wanted);
  const post = async (path: string, body: object) => {
    const headers = { "Content-Type": "application/json", "Idempotency-Key": `${++unique}` };
    const answer = await fetch(`${nodes.http[0]}/v1/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
    await answer.arrayBuffer();
    return answer.status;
  };

  // Results and failures pass the quota. These come to about twice its size.
  const queues = times(4, (n) => `results/${n}`);
  for (const queue of queues)
    await jobs.addMany(
      queue,
      times(250, (n) => ({ data: n, id: `${n}` })),
    );
  await jobs.addMany(
    "failing",
    times(4000, (n) => ({ data: n, backoffMs: 3_600_000 })),
  );
  assert.match(
    await fill(16, () =>
      jobs.addMany(
        "backlog",
        times(200, (data) => ({ data })),
      ),
    ),
    'queue "backlog"',
  );
  const writes = () => times(200, () => ({ key: `${++unique}`, value: "v", ttlMs: 3_600_000 }));
  await fill(16, () => store.transact({ writes: writes() }));
  // Both kinds are stored in 60 kB. The 40 lists would overflow the heap if they were held decoded.
  const [list, text] = [times(60_000, () => ({})), "x".repeat(60_000)];
  const handler = ({ data }) => locks.request(`${++unique}`, () => (data < 240 ? text : list));
  for (const queue of queues) jobs.work(queue, handler, { concurrency: 16 });
  jobs.work("failing", () => Promise.reject(new Error("\u20ac".repeat(1000))), { concurrency: 256, onError() {} });
  await nodes.until(
    "the jobs have run",
    async () =>
      (await gauge("viewstampJobs.done")).value === 1000 && (await gauge("viewstampJobs.delayed")).value === 4000,
    10 * HANG_MS,
  );
  await fill(4, () => store.transact({ writes: writes() }));
  assert.is(await jobs.result(queues[0], "0").catch(({ code }) => code), "JobDataDropped");
  const { out } = await viewstamp("status", "--cluster", cluster);
  assert.match(out, /state_bytes is at its limit.*machine viewstampJobs takes .* queue "backlog"/);
  assert.match(out, "gave up their data and results");

  assert.is(await post("locks/door", { ttlMs: 600_000 }), 200);
  const backups = join(nodes.folder, "backups");
  mkdirSync(backups);
  const args = ["snapshot", "schedule", backups, "--cluster", cluster, "--every-ms", "3600000", "--keep", "1"];
  const schedule = new Child("schedule", getRuntime("node"), CLI, args);
  const isSaved = () => readdirSync(backups).some((name) => name.endsWith(".backup"));
  await nodes.until("a backup is saved", () => schedule.ended || isSaved());
  assert.ok(isSaved(), schedule.complaints);
  schedule.signal("SIGKILL");

  const { id, members } = await primary();
  const { url } = members.find((member) => member.id === id);
  const raw = await rawClient(url);
  await raw.openSessions((await gauge("sessions")).limit);
  await raw.subscribe((await gauge("subscriptions")).limit);
  await fill(16, () => locks.acquireAll(times(16, () => `${++unique}`)));
  const idle = [];
  for (let { value, limit } = await gauge("clients"); value < limit; value++) idle.push(await rawClient(url));
  // Deletes are never refused. They fill the log through two snapshots, and beside them a backup reads the state.
  const saving = viewstamp("snapshot", "save", join(backups, "last"), "--cluster", cluster);
  for (let round = 0; round < 40; round++) await Promise.all(times(1000, () => store.delete("none".repeat(100))));
  assert.is((await saving).code, 0);
  for (const name of ["state_bytes", "lock_bytes", "backlog_bytes", "sessions", "subscriptions", "clients"]) {
    const { value, limit } = await gauge(name);
    assert.ok(value >= 0.98 * limit, `${name} is at ${value} of ${limit}`);
  }
  const state = await gauge("state_bytes");
  assert.ok(state.value + (await gauge("droppable_bytes")).value < 1.25 * state.limit);
  await nodes.until("the restart", () => true);

  const contents = async () => [await jobs.counts("backlog"), await gauge("kv.keys")];
  const before = await contents();
  for (const client of [raw, ...idle]) client.close();
  await nodes.kill();
  await nodes.start(HEAP_MIB);
  assert.equal(await contents(), before);
  await nodes.kill(["c"]);
  rmSync(join(nodes.folder, "c"), { recursive: true });
  await nodes.start(HEAP_MIB, CLI, ["c"]);
});

test.run();
