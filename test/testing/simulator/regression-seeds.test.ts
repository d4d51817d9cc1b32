// Seeds that once found a bug, or that reach what the fixed seeds cannot.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { passSeeds } from "./seeds.ts";

/** Seeds that found a bug. A fresh seed that fails is added here once its fault is fixed. */
const REGRESSIONS = {
  "a first step larger than half the reserve waits for free quota, and fails no job": 1798448993184332,
  "a primary that is repaired just before its view is active keeps the lead": 1798452674565178,
  "a lock delay that is over at a correction of the calendar ends with the next tick": 1798578615449737,
  "a learner finishes its dry run while it waits for a snapshot": 1798584673158326,
  "a backup whose entry queues behind another slow sync stays a member": 1798626847692850,
  "a stopping node that executes on after it began its last snapshot breaks no rule": 1798743403641756,
  "a notice goes to a session's newer connection after a late message on the older one": 1798793451951480,
  "a replay that ends in the step that answers a keep-alive breaks no rule": 1798793756934298,
  "a session opens although each attempt queues behind another slow sync": 1799077477381571,
  "a learner is admitted although a slow handler follows each of its acknowledgements": 1799077477382943,
  "a transfer that restarts with a newer snapshot does not wait for reads of the old one": 1799081133477175,
  "a key whose TTL ends in an outage that the date shows breaks no rule": 1799163345873280,
  "an idle cluster with one copy and distant nodes keeps its backups": 1799170594716561,
  "a result of singleFlight that ends in an outage that the date shows breaks no rule": 1799417556344241,
  "a first step waits for a lower limit that is in flight, and fails no job": 1799510995432531,
  "a rate that is removed and set again after the date stepped back breaks no rule": 1799589066935217,
};

const SAVES_EARLY = 1798870000000001;
const CORRUPTS_A_SNAPSHOT = 1799000000004981;

// They share a worker, because a cold one is several times slower.
test("the seeds of earlier bugs find nothing, nor do an early save and a corrupt snapshot", async () => {
  const seeds = [...Object.values(REGRESSIONS), SAVES_EARLY, CORRUPTS_A_SNAPSHOT];
  const runs = seeds.map((seed) => ({ seed, overrides: {} }));
  const counts = new Map<number, Record<string, number>>();
  await passSeeds(runs, { done: (seed, totals) => counts.set(seed, totals.counts) });
  assert.is(counts.size, runs.length);
  assert.ok(counts.get(SAVES_EARLY)["path savedEarly"] > 0);
  assert.ok(counts.get(CORRUPTS_A_SNAPSHOT)["rot before a transfer"] > 0);
  assert.ok(counts.get(CORRUPTS_A_SNAPSHOT)["path corruptSnapshotFound"] > 0);
});

test.run();
