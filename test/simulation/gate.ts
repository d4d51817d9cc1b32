/**
 * The simulator's part of `npm test`: a fixed range of seeds, and with `--all` fresh ones. The first fresh seed is
 * printed, so that a failure can be replayed.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { condition, needing } from "../harness/needs.ts";
import { addTotals, type Failure, noTotals } from "./campaign.ts";
import { FAULT_KINDS } from "./coverage.ts";
import { runMutants } from "./mutants/run.ts";
import { MUTANTS } from "./mutants/table.ts";
import type { CampaignOverrides } from "./plan.ts";
import { replayOf, runsFrom, WorkerProgram } from "./workers.ts";

/** For each rule, a mutant that it catches within a few seeds. This shows that the rule has not gone blind. */
const WITNESSES: Readonly<Record<number, string>> = {
  1: "accept below the promise",
  2: "promise leaves before it is durable",
  3: "the primary stamps on while it waits",
  4: "restarted primary leads its old view again",
  5: "what a turn has taken in is acknowledged though its view ended",
  7: "commit without the primary's own write",
  8: "read without a round",
  10: "session changed while a snapshot is taken",
  11: "a write is acknowledged without a sync",
  12: "a shared request is compatible with anything",
  13: "those let in together share a token",
  14: "the next one is not let in at a release",
  15: "a silent backup is never removed",
};

/** Seeds that found a bug. They share the workers of the fixed seeds, because a cold worker is several times slower. */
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
};

const IS_QUICK = process.env["VIEWSTAMP_SIM_QUICK"] !== undefined;
/** The runner keeps the other cores busy. */
const WORKERS = process.env["VIEWSTAMP_LANE"] === undefined ? 2 : 1;
const FIXED = Number(process.env["VIEWSTAMP_SIM_FIXED"] ?? (IS_QUICK ? 20 : 100));
const FRESH = Number(process.env["VIEWSTAMP_SIM_FRESH"] ?? (IS_QUICK ? 20 : 300));
const firstFresh = Number(process.env["VIEWSTAMP_SIM_SEED"] ?? Date.now() * 1000);

/** `npm test` runs too few seeds to meet every kind of fault, and leaves the planted bugs to `npm run test:full`. */
const thorough = needing(test, condition("npm run test:full", !IS_QUICK));

const all = noTotals();
let program: WorkerProgram;

function textsOf(failures: readonly Failure[], overrides: CampaignOverrides): string[] {
  return failures.map(
    ({ seed, rule, statement, text }) => `rule ${rule} (${statement}): ${text}; replay: ${replayOf(seed, overrides)}`,
  );
}

async function run(firstSeed: number, seeds: number, further: number[] = []): Promise<void> {
  const began = performance.now();
  const runs = [...runsFrom(firstSeed, seeds, {}), ...further.map((seed) => ({ seed, overrides: {} }))];
  const totals = await program.run(runs, { workers: WORKERS });
  const minutes = (totals.simulatedMs / 60_000).toFixed(1);
  const seconds = ((performance.now() - began) / 1000).toFixed(1);
  console.log(
    `\n  ${seeds} seeds from ${firstSeed}: ${totals.steps} steps, ${minutes} simulated minutes in ${seconds} s`,
  );
  assert.equal(textsOf(totals.failures, {}), []);
  assert.is(totals.seeds, runs.length);
  addTotals(all, totals);
}

test.before(async () => {
  // Printed first, so that the seeds are known even if this process dies.
  if (FRESH > 0) console.log(`  ${FRESH} fresh seeds from ${firstFresh}`);
  program = await WorkerProgram.build();
});

test.after(() => program.remove());

// A bug can break several rules, and the seed decides which comes first. So each search goes on until its own rule
// fires.
thorough("the rules catch the bugs that they are there for", async () => {
  const mutants = Object.entries(WITNESSES).map(([rule, name]) => {
    const mutant = MUTANTS.find((one) => one.name.includes(name));
    assert.ok(mutant, `there is no mutant "${name}"`);
    return { ...mutant, rules: [Number(rule)] };
  });
  const { survivors, broken } = await runMutants({ mutants, expectedRulesOnly: true, seeds: 100, workers: WORKERS });
  assert.equal([survivors, broken], [[], []]);
});

test(`${FIXED} fixed seeds and those of earlier bugs find nothing`, () => run(1, FIXED, Object.values(REGRESSIONS)));

test("a seed whose plan scales the interval saves early, and finds nothing", async () => {
  await run(1798870000000001, 1);
  assert.ok(all.counts["path savedEarly"] > 0);
});

test("a seed whose plan corrupts the primary's snapshot has it replaced, and finds nothing", async () => {
  await run(1799000000004981, 1);
  assert.ok(all.counts["rot before a transfer"] > 0);
  assert.ok(all.counts["path corruptSnapshotFound"] > 0);
});

if (FRESH > 0) test(`${FRESH} fresh seeds from ${firstFresh} find nothing`, () => run(firstFresh, FRESH));

// Only the total counts: in a single seed the clients may give up before the cluster has bootstrapped.
thorough("every kind of fault has happened, and calls were answered", () => {
  assert.ok(all.calls > all.seeds, `${all.calls} calls of ${all.seeds} seeds were answered`);
  assert.equal(
    FAULT_KINDS.filter((kind) => (all.counts[kind] ?? 0) === 0),
    [],
  );
});

test.run();
