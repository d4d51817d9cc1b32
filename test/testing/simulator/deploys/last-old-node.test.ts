// The last node with the old code hands over its state although nodes stall, as on a busy host. No other stop waits.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { timeout } from "../../../../src/kernel/config/timeouts.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { versionOf } from "../../../../src/kernel/protocol/machine-versions.ts";
import { CORE_DEFAULTS } from "../../../../src/kernel/protocol/options.ts";
import { DRIVER_LIMITS } from "../../../../src/kernel/replica/contract.ts";
import { realCoreFactory } from "../../../../src/kernel/replica/core-factory.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import type { ClientProcess } from "../../../../src/testing/simulator/workload/contract.ts";
import { SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { SEED, sample } from "../../../harness/seeds.ts";
import { drained } from "../fast-parts.ts";
import { machineOf } from "./edits.ts";

const OPTIONS = { ...CORE_DEFAULTS, minCopies: 2, keepsMajority: true, guardsEdits: true };
const PROMPT_MS = 2 * OPTIONS.suspectMs;

/** Three nodes with the old code, and a client that keeps ordering. Without `branches`, the edit changes each order. */
async function shop(seed: number, branches: boolean) {
  const build = { hasTables: true, beganWithAllow: false, branches, dropsTable: false, nestsField: false };
  const machines = [{}, { reply: 2 }].map((edits, at) => machineOf({ ...build, version: at + 1, edits }));
  const keepOrdering = async ({ core, sleep }: ClientProcess) => {
    for (let id = 0; ; id++) {
      await core.execute("shop", "order", { id: `${id}`, size: "small", extras: [] }).catch(() => {});
      await sleep(80);
    }
  };
  const cluster = new SimCluster(
    seed,
    { nodes: 3, clients: 1, options: OPTIONS, iterationMs: 0.5, segmentBytes: 1 << 20, drift: 0 },
    {
      machine: (_violated, _node, number) => replicated(withSystem(machines[number - 1])),
      makeCoreFactory: realCoreFactory,
      drained,
      limits: DRIVER_LIMITS,
      connect: (transport, environment, cluster) =>
        startCore({ cluster, transport, environment, machines: [machines[0]] }),
      workload: () => ({ answered: 0, begin: (one) => [keepOrdering(one)], died() {}, judge() {}, open: () => "" }),
      rules: () => [],
    },
    false,
  );
  const { world, nodes } = cluster;
  const run = (ms: number) => world.run(world.now + ms);
  /** Returns how long it took. */
  const until = async (what: string, condition: () => boolean) => {
    const start = world.now;
    while (!condition()) {
      assert.ok(world.now - start < 10_000, `seed ${seed}: waited in vain until ${what}`);
      await run(20);
    }
    assert.is(cluster.violation?.text, undefined);
    return world.now - start;
  };
  const serves = (version: number) =>
    until(`version ${version} is served`, () =>
      nodes.some(
        ({ core }) =>
          core?.acceptsRequests &&
          core.view.members.length === nodes.filter(({ up }) => up).length &&
          versionOf(core.state.machine.versions, "shop") === version,
      ),
    );
  const stopped = (id: string) => until(`${id} stops`, () => !cluster.node(id).up);
  const stop = (id: string) => {
    cluster.node(id).stop();
    return stopped(id);
  };
  const restart = async (id: string, number: number, running = 1) => {
    const stopMs = await stop(id);
    cluster.node(id).build = number;
    cluster.node(id).start();
    await serves(running);
    await run(300);
    return stopMs;
  };
  for (const node of nodes) node.runsEdits = true;
  for (const one of [...nodes, ...cluster.clients]) one.start();
  await serves(1);
  return { cluster, run, serves, stop, stopped, restart };
}

async function withLastOldNode(seed: number, branches = false) {
  const deploy = await shop(seed, branches);
  for (const id of "ab") await deploy.restart(id, 2);
  return deploy;
}

/** `stopAtMs` is when `c`, the last old node, is told to stop. It counts from the start of the stall. */
async function stopInStall(seed: number, ids: string, stallMs: number, stopAtMs: number, branches = false) {
  const { cluster, run, serves, stopped } = await withLastOldNode(seed, branches);
  const hosts = [...ids].map((id) => cluster.node(id).host);
  const steps = [
    { at: stopAtMs, act: () => cluster.node("c").stop() },
    { at: 0, act: () => hosts.map((host) => host.pause()) },
    { at: stallMs, act: () => hosts.map((host) => host.resume()) },
  ].sort((one, other) => one.at - other.at);
  for (const [number, { at, act }] of steps.entries()) {
    await run(at - (steps[number - 1]?.at ?? at));
    act();
  }
  const stopMs = await stopped("c");
  await serves(2);
  return stopMs;
}

test("the others serve without the last old node, if it was replaced as the primary just before its stop", async () => {
  for (const stopAtMs of [-3, 700, 830]) await stopInStall(1, "c", 800, stopAtMs);
});

test("the others serve without the last old node, if it suspects both of them during its stop", async () => {
  await stopInStall(1, "ab", 800, -3);
});

test("the others serve without the last old node, after generated stalls around its stop", async () => {
  for (let seed = SEED; seed < SEED + sample(4, 100); seed++) {
    const random = new Random(seed).fork("stall");
    const stallMs = random.integer(100, 2500);
    const stopAtMs = random.pick([0, stallMs]) + random.integer(-200, 200);
    await stopInStall(seed, random.pick(["a", "b", "c", "c", "ab", "ac", "abc"]), stallMs, stopAtMs);
  }
});

test("every stop of a deploy with a rollback is prompt, also after the switch", async () => {
  const { restart } = await shop(1, false);
  const steps = ["a21", "b21", "a11", "c21", "a22", "c22", "b22"];
  for (const [id, build, running] of steps) assert.ok((await restart(id, +build, +running)) < PROMPT_MS, id);
});

test("the last old node stops promptly if the others are gone", async () => {
  const { cluster, run, stop } = await withLastOldNode(1);
  for (const id of "ab") cluster.node(id).die("kill");
  await run(100);
  assert.ok((await stop("c")) < PROMPT_MS);
});

test("the last old node stops promptly if the others have switched during its stall", async () => {
  assert.ok((await stopInStall(1, "c", 1500, 1400, true)) < PROMPT_MS);
});

test("the last old node gives up on members that never answer", async () => {
  const { cluster, stop } = await withLastOldNode(1);
  for (const id of "ab") cluster.node(id).host.pause();
  assert.ok((await stop("c")) < timeout(OPTIONS, "stalledHandOver") + 2 * PROMPT_MS);
});

test.run();
