// A closing handle never releases a lock while its callback runs. Real handles and nodes on virtual time;
// test/hosting/host/stops.full.ts checks the same with processes and signals.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sample } from "../../harness/seeds.ts";
import { instanceOn, muteWarnings, startStage } from "../app/stage.ts";
import { assertLaw, contend, generateStop, hold, KINDS } from "./stops.ts";

const SEEDS = Number(process.env["VIEWSTAMP_STOPS"] ?? sample(1, 8));
const GRACE_MS = 4000;

async function stop(
  seed,
  { nodes, failsOver = false, drainLocks = undefined, isSignalled = false, kinds = undefined },
) {
  const stage = startStage(seed, nodes);
  const plan = generateStop(stage.random, GRACE_MS, kinds);
  const record = [];
  let beginStop = () => {};
  const tools = {
    note: (event, name, detail) => record.push({ at: stage.world.now, event, name, detail }),
    sleep: (ms) => stage.sleep(ms),
    stopBegins: new Promise((resolve) => (beginStop = resolve)),
  };
  const setup = { graceMs: GRACE_MS, cache: { minReuses: 0, idleMs: 10_000 } };
  const [{ app: old, signal }, { app: next }] = [instanceOn(stage, setup), instanceOn(stage, setup)];
  await stage.within("the callbacks", hold(old, plan, tools), 20_000);
  let contended = plan.isContendedEarly && contend(next, plan, tools);
  await stage.passes(stage.random.pick([0, 200, 3 * GRACE_MS]));
  tools.note("stop");
  beginStop();
  if (isSignalled) signal();
  // The program's own close may ask for more time than the stop has left. Only the jobs get that.
  const options = isSignalled ? { graceMs: plan.jobMs > GRACE_MS ? GRACE_MS : 2 * GRACE_MS } : { drainLocks };
  const closed = old.close(options).then(() => tools.note("closed"));
  await stage.passes(stage.random.between(0, 20));
  contended ||= contend(next, plan, tools);
  if (failsOver) {
    await stage.passes(stage.random.pick([0, stage.random.between(0, GRACE_MS)]));
    stage.kill(stage.newest.primary);
  }
  await stage.within("the hand-over", Promise.all([closed, contended]), 100_000);
  await stage.passes(100);
  try {
    assertLaw(plan, record, { drainLocks, slackMs: 0.02 * GRACE_MS, promptMs: failsOver ? Infinity : 500 });
  } catch (error) {
    error.message += `, with seed ${seed}`;
    throw error;
  }
}

muteWarnings(test);

for (const [title, options] of [
  ["on one node", { nodes: 1 }],
  ["on three nodes", { nodes: 3 }],
  ["with drainLocks: true", { nodes: 3, drainLocks: true }],
  ["with a failover during the stop", { nodes: 3, failsOver: true }],
  ["after the signal of exitOnStop", { nodes: 3, isSignalled: true }],
  ["after that signal, with a failover", { nodes: 3, isSignalled: true, failsOver: true }],
])
  test(`generated stops obey the law ${title}`, async () => {
    for (let seed = 1; seed <= SEEDS; seed++) await stop(seed, options);
  });

test("drainLocks: false breaks the law, for every kind of lock", async () => {
  for (const kind of KINDS) {
    const kinds = [kind, kind, kind];
    const error = await stop(1, { nodes: 1, drainLocks: false, kinds }).catch((thrown) => thrown);
    assert.match(error?.message ?? "", /ms before the end of|came .* before its callback/, kind);
  }
});

test.run();
