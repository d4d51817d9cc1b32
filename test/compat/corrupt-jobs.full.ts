// Release 0.5.0 corrupts its jobs machine when a child ends in its parent's queue. Directories with each symptom are
// made with that release's own node, and then opened by this one. It needs git history.
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { viewstampWith } from "../cli/support.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { done, type Loose } from "../jobs/support.ts";
import { afterwards, cleanUp } from "../transports/recorder.ts";
import { buildCheckout, buildRelease, serve, serving } from "./release.ts";

const TIMEOUT_MS = 120_000;
const [released, current] = [await buildRelease("0.5.0"), await buildCheckout()];
const NO_SNAPSHOTS = ["--snapshot-every-bytes", "100000000"];

test.after.each(cleanUp);

async function start(ids: string[], flags: string[] = []) {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-corrupt-"));
  const ports = await freePorts(ids.length);
  const urls = Object.fromEntries(ids.map((id, index) => [id, `ws://127.0.0.1:${ports[index]}`]));
  const nodes = new Map(ids.map((id) => [id, serve(released.cli, id, urls, folder, flags)]));
  const stop = (id: string, signal: NodeJS.Signals = "SIGKILL") => {
    nodes.get(id)!.signal(signal);
    return nodes.get(id)!.exited;
  };
  afterwards(() => Promise.all(ids.map((id) => stop(id))).then(() => rmSync(folder, { recursive: true })));
  await Promise.all([...nodes.values()].map(serving));
  const options = { cluster: Object.values(urls), sessionTtlMs: 60_000, timeoutMs: TIMEOUT_MS };
  const [machine, store, jobs]: Loose[] = await Promise.all([
    // Today's clients do not work with version 3.
    released.connect({ ...options, machine: released.viewstampJobs }),
    connect({ ...options, machine: kv }),
    released.connectJobs!(options),
  ]);
  for (const client of [machine, store, jobs]) afterwards(() => client.close());
  const cli = (...words: string[]) => viewstampWith({ VIEWSTAMP_CLUSTER: options.cluster.join() }, ...words);
  const work = (take: number, outcomes: unknown[] = [], more = {}) =>
    machine.work({ queue: "q", worker: 1, host: "h", level: 3, take, outcomes, ...more });
  const workers = async () => (await machine.queue("q"))?.workers;
  await store.put({ key: "before", value: "acknowledged" });
  await jobs.add("other", "kept", { id: "kept" });

  return {
    machine,
    store,
    jobs,
    work,
    workers,
    async restart(id: string, { cli }, more: string[] = flags, signal?: NodeJS.Signals) {
      await stop(id, signal);
      nodes.set(id, serve(cli, id, urls, folder, more));
      return nodes.get(id)!;
    },
    /** Returns the outcome of a child whose end wakes the idle worker that reports it. */
    async runningChild() {
      await machine.add({ queue: "q", id: "parent" });
      const [{ id, token }] = (await work(9)).jobs;
      const records = [{ kind: "child", name: "c", job: { queue: "q", id: "child" } }];
      await machine.journal({ queue: "q", id, token, from: 0, records });
      const next = { type: "suspend", seen: 1, isUnsure: false };
      return done((await work(9, [{ id, token, ok: false, next }])).jobs[0]);
    },
    /** Leaves no snapshot due, since that could cover the commands that follow. */
    async takeSnapshots() {
      const holdsOnly = async (id: string, marker: string) => {
        const names = readdirSync(join(folder, id)).filter((name) => /^snapshot-\d+$/.test(name));
        return names.length === 1 && (await readFile(join(folder, id, names[0])).catch(() => "")).includes(marker);
      };
      // Only the removal of the first shows that a restart would use the second.
      for (const marker of ["first snapshot", "second snapshot"]) {
        await store.put({ key: "filler", value: marker.padEnd(9000) });
        for (const id of ids) await until(`the ${marker} of ${id}`, () => holdsOnly(id, marker));
      }
    },
    /** A node stores the hash of its results only once per heartbeat. */
    async recordResults() {
      const record = () => readFileSync(join(folder, "a", "served-result"), "hex");
      for (const value of ["one", "two"]) {
        const before = record();
        await store.put({ key: "filler", value });
        await until("the results are recorded", () => record() !== before);
      }
    },
    async checkRepaired() {
      await until("the upgrade", async () => (await work(0, [], { queue: "probe", worker: 2 })).version >= 4);
      await work(0, [], { leave: true });
      assert.is((await workers()) ?? 0, 0);
      assert.is((await store.get("before")).value, "acknowledged");
      for (const queue of ["q", "other"]) jobs.work(queue, ({ data }) => data, { onError() {} });
      assert.is(await jobs.result("other", "kept"), "kept");
      assert.is(await jobs.result("q", (await jobs.add("q", "new", { delayMs: 1 })).id), "new");
      const { code, out } = await cli("status", "--verify");
      assert.is(code, 0, out);
      assert.not.match(out, "throws");
    },
    cli,
  };
}

/** The stale timer brings back a worker that has left. When that leaves again, its queue counts one row too few. */
async function miscountRows({ work, workers, runningChild, cli }) {
  await work(0, [await runningChild()], { leave: true });
  const isBack = async () => /"viewstampJobs.workers",\s*"value": ?1/.test((await cli("status", "--json")).out);
  await until("the worker is back", isBack);
  assert.is(await workers(), 1);
}

/** Removing the child now deletes the queue, with the parent in it. */
async function loseParent({ work, machine }) {
  await work(0, [], { leave: true });
  await machine.remove({ queue: "q", id: "child" });
  assert.is(await machine.get({ queue: "q", id: "parent" }), undefined);
}

const SYMPTOMS = {
  async "a worker that is counted twice"({ work, workers, runningChild }) {
    await work(1, [await runningChild()]);
    assert.is(await workers(), 2);
  },
  "a worker that has left": miscountRows,
  async "a job that has vanished"(world) {
    await miscountRows(world);
    await loseParent(world);
  },
  async "ticks that throw"(world) {
    await miscountRows(world);
    const [{ id, token }] = (await world.work(1)).jobs;
    await world.work(0, [{ id, token, ok: false, next: { type: "retry", ms: 5000 } }]);
    await loseParent(world);
    await until("a tick throws", async () => /tick .* throws/.test((await world.cli("status")).out));
  },
};

for (const [symptom, cause] of Object.entries(SYMPTOMS))
  for (const signal of ["SIGKILL", "SIGTERM"] as const)
    test(`a node with ${symptom} is repaired by its upgrade after ${signal}`, async () => {
      const world = await start(["a"], NO_SNAPSHOTS);
      await cause(world);
      await serving(await world.restart("a", current, NO_SNAPSHOTS, signal));
      await world.checkRepaired();
    });

/** A replica that is restored from the snapshot in between still has the parent. */
async function diverge(world, between = async () => {}) {
  await miscountRows(world);
  await world.takeSnapshots();
  await between();
  await loseParent(world);
  assert.is((await world.machine.add({ queue: "q", id: "parent" })).added, true);
  await world.store.put({ key: "after", value: "acknowledged" });
}

const warning = (node, text: string) =>
  within(
    text,
    node.waitFor((fact) => fact.event === "warning" && fact.text.includes(text)),
  );

for (const order of ["cba", "abc"])
  test(`a cluster whose backup has diverged is upgraded in the order ${order}`, async () => {
    const world = await start(["a", "b", "c"]);
    let restored: Loose;
    await diverge(world, async () => serving((restored = await world.restart("c", released))));
    await warning(restored, "was replaced with the primary's snapshot");
    for (const id of order) {
      await serving(await world.restart(id, current, [], "SIGTERM"));
      await world.store.put({ key: id, value: "upgraded" });
    }
    // A restarted backup may diverge too. It follows the primary while it fetches the snapshot that repairs it.
    await until("the repairs", async () => !/backup +diverged/.test((await world.cli("status")).out));
    await world.checkRepaired();
    assert.is((await world.store.get("after")).value, "acknowledged");
  });

test("a node that 0.5.0 no longer serves names the cause, and the remedy works", async () => {
  const world = await start(["a"]);
  await diverge(world);
  await world.recordResults();
  await warning(await world.restart("a", released), "the cluster serves nothing");
  const { text } = await warning(await world.restart("a", current), "the cluster serves nothing");
  assert.match(text, /children in their parent's queue.*0\.5\.0/);
  await serving(await world.restart("a", current, /--accept-results-through \d+/.exec(text)![0].split(" ")));
  await world.checkRepaired();
  assert.is((await world.store.get("after")).value, "acknowledged");
});

test.run();
