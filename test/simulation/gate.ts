/**
 * The simulator in the gate: seeds that once found a bug, a fixed number of others, and fresh ones, whose first is
 * printed so that a failure can be replayed. On two processes, as the machine has at least two cores.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { addTotals, type Failure, noTotals, type Totals } from "./campaign.ts";
import { FAULT_KINDS } from "./coverage.ts";
import { runMutants } from "./mutants/run.ts";
import type { CampaignOverrides } from "./plan.ts";
import { type Run, replayOf, runsFrom, WorkerProgram } from "./workers.ts";

/** Each with the cause of what it found. (How seeds are drawn has changed since: each is also a mutant, or a test by name.) */
const REGRESSIONS: readonly (Run & { readonly cause: string })[] = [
  {
    seed: 4,
    overrides: { nodes: 3 },
    cause: "a genesis that carried a later view than the first was taken for no message",
  },
  {
    seed: 142,
    overrides: { nodes: 3 },
    cause: "a primary that had said it is impaired was never heard again as a backup",
  },
  {
    seed: 1795421450211473,
    overrides: {},
    cause:
      "a node that said fresh with a newer program than it came back with became a member, and ended at its first entry",
  },
  {
    seed: 1795423510002379,
    overrides: {},
    cause:
      "a view was chosen by its only proposer, which stayed mute: only members might find that out, and nobody else was one",
  },
  {
    seed: 1795423510019333,
    overrides: {},
    cause:
      "false alarm: an old program was refused by its data when it had already been told to make room for the newer one",
  },
  {
    seed: 1795423510065277,
    overrides: {},
    cause:
      "false alarm: four connections of seven nodes were still being made anew when it was looked whether anything grows",
  },
  {
    seed: 1795430302913224,
    overrides: {},
    cause: "false alarm: a client had met the cluster of a founder that lost its disk before anybody else heard of it",
  },
  {
    seed: 1795430384000236,
    overrides: {},
    cause: "false alarm: such a founder had proposed a second view, and does so again after its other first one",
  },
  {
    seed: 1795441902002959,
    overrides: {},
    cause:
      "a node with new data knew only the view that its old data had led, was forgotten, and its one question was not heard: it never asked again",
  },
  {
    seed: 1795446000003763,
    overrides: {},
    cause: "false alarm: an operator's removal was decided late, when all seemed well",
  },
  {
    seed: 1795500000013712,
    overrides: {},
    cause: "false alarm: two nodes had been told to stop and were about to leave when all seemed well",
  },
  {
    seed: 1796100000014538,
    overrides: {},
    cause:
      "false alarm: a view without a node was all but chosen when all seemed well, and the next one let that node back",
  },
  {
    seed: 1795800000002854,
    overrides: {},
    cause:
      "the only node lost its power before it was a primary: clients that had met it waited for its news on dead connections for ever",
  },
  {
    seed: 2100000000045896,
    overrides: {},
    cause: "false alarm: a clock that got another rate while its machine slept went back by the length of that sleep",
  },
  {
    seed: 2100000000056585,
    overrides: {},
    cause:
      "a client that had met a founder which then lost its disk was refused by the cluster that the next one founded",
  },
  {
    seed: 1797622652563090,
    overrides: {},
    cause: "a grant that could not wait for its turn any longer came before the answer to an earlier request",
  },
  {
    seed: 1797751564724418,
    overrides: {},
    cause: "a primary that had come back to a disk that hung asked for views without end, and was taken for alive",
  },
  {
    seed: 1797751564728991,
    overrides: {},
    cause:
      "a lock that was granted before its client's machine slept was handed over after that without a look at the clock",
  },
  {
    seed: 1797755534731886,
    overrides: {},
    cause: "false alarm: a client had asked the same again when the answer to its first question came",
  },
  {
    seed: 1797755534764283,
    overrides: {},
    cause:
      "false alarm: who belonged to no view any more, and followed an old one, dropped what a newer one had committed",
  },
  {
    seed: 1797774266539932,
    overrides: {},
    cause:
      "false alarm: a request that was not to wait was told after a later one, for whoever kept the lock was silent for more than a second",
  },
  {
    seed: 1797766243380347,
    overrides: {},
    cause:
      "views that counted a node's life, its former one and again the later made its open connection forgotten: it stayed a learner",
  },
  {
    seed: 1797788724012659,
    overrides: {},
    cause: "a query showed the token of a use that the cluster never heard of: the session was lost meanwhile",
  },
  {
    seed: 1797802427751321,
    overrides: {},
    cause:
      "a copy of the state was begun for a client that had left while its question was being confirmed: nobody ever asked for the rest, and after four of them nobody got a copy any more",
  },
  {
    seed: 1797810206434438,
    overrides: {},
    cause: "false alarm: a node was removed while the snapshot of another had rotted and nobody knew",
  },
  {
    seed: 1797811280420317,
    overrides: {},
    cause: "false alarm: both members of a view that was being chosen were taken away together",
  },
  {
    seed: 1797811600279699,
    overrides: {},
    cause:
      "a primary went on from a time that it had been told of before another had gone on from less: a claim was over too soon",
  },
  {
    seed: 1797816423345974,
    overrides: {},
    cause:
      "false alarm: of two who steal a lock the later one had it, when its holder had not answered the earlier one in time",
  },
  {
    seed: 1798080731516748,
    overrides: {},
    cause:
      "a view was made without a node that had answered its roll call, as it had not been reached before: all its members failed, and a majority could do nothing",
  },
  {
    seed: 1798083509281641,
    overrides: {},
    cause: "false alarm: of a long append that was under way when the power went its beginning was left",
  },
  {
    seed: 1798092450564240,
    overrides: {},
    cause:
      "a primary that could not be told anything went on asking, which was taken for signs of life: nobody replaced it",
  },
  {
    seed: 1798096599801668,
    overrides: {},
    cause: "what a node had sent before its data was replaced came late to one that was paused, which took it for back",
  },
  {
    seed: 1798168624219119,
    overrides: {},
    cause: "a learner said where it was just before each time it asked for lost chunks, which was taken for progress",
  },
  {
    seed: 1798171016415806,
    overrides: {},
    cause: "false alarm: connections of a dead process counted for the mesh, so that the last real ones were growth",
  },
  {
    seed: 1798234866579907,
    overrides: {},
    cause: "runOnce had a clock of its own, at which nobody looked while it waited: one that was set back hid a sleep",
  },
  {
    seed: 1798248698518090,
    overrides: {},
    cause: "false alarm: with minCopies 1, the disk of the only member of a view that was being chosen was made to rot",
  },
  {
    seed: 1798260300813595,
    overrides: {},
    cause: "false alarm: the ledger put a thief before an earlier one that stood behind somebody who only waits",
  },
  {
    seed: 1798269687464487,
    overrides: {},
    cause:
      "false alarm: the ledger forgot a received snapshot under way when the node's own, begun before, was durable",
  },
  {
    seed: 1798270001879515,
    overrides: {},
    cause: "false alarm: with minCopies 1, a disk was taken between its promise and the proposal of its node alone",
  },
  {
    seed: 1798291058197002,
    overrides: { clients: 12, work: "locks", faults: ["client dies"] },
    cause: "the workload took the refusal of a full session table for a violation",
  },
  {
    seed: 1798291599801547,
    overrides: {},
    cause: "a client asked only its silently dead backup for a relay, and never tried the primary again",
  },
];

/** Known bugs, each caught within a few seeds by a rule of its own: so that none of them goes blind in silence. */
const WITNESSES: readonly string[] = [
  ...["accept below the promise", "promise leaves before it is durable", "the primary stamps on while it waits"],
  ...["restarted primary leads its old view again", "what a turn has taken in is acknowledged though its view ended"],
  ...["commit without the primary's own write", "read without a round", "session changed while a snapshot is taken"],
  ...["a write is acknowledged without a sync", "a shared request is compatible with anything"],
  ...[
    "those let in together share a token",
    "the next one is not let in at a release",
    "a silent backup is never removed",
  ],
];

const WORKERS = 2;
const FIXED = Number(process.env["VIEWSTAMP_SIM_FIXED"] ?? 100);
const FRESH = Number(process.env["VIEWSTAMP_SIM_FRESH"] ?? 300);
const firstFresh = Number(process.env["VIEWSTAMP_SIM_SEED"] ?? Date.now() * 1000);

/** `npm test` runs too few seeds to meet every kind of fault, and leaves the planted bugs to `npm run test:full`. */
const thorough = process.env["VIEWSTAMP_SIM_QUICK"] === undefined ? test : test.skip;

const all = noTotals();
let program: WorkerProgram;

function textsOf(failures: readonly Failure[], overrides: CampaignOverrides): string[] {
  return failures.map(
    ({ seed, rule, statement, text }) => `rule ${rule} (${statement}): ${text}; replay: ${replayOf(seed, overrides)}`,
  );
}

async function run(firstSeed: number, seeds: number): Promise<void> {
  const began = performance.now();
  const totals = await program.run(runsFrom(firstSeed, seeds, {}), { workers: WORKERS });
  const minutes = (totals.simulatedMs / 60_000).toFixed(1);
  const seconds = ((performance.now() - began) / 1000).toFixed(1);
  console.log(
    `\n  ${seeds} seeds from ${firstSeed}: ${totals.steps} steps, ${minutes} simulated minutes in ${seconds} s`,
  );
  assert.equal(textsOf(totals.failures, {}), []);
  assert.is(totals.seeds, seeds);
  addTotals(all, totals);
}

test.before(async () => {
  // Whatever becomes of this process, they can be run again.
  console.log(`  ${FRESH} fresh seeds from ${firstFresh}`);
  program = await WorkerProgram.build();
});

test.after(() => program.remove());

/** A process is slow until it is warm: they are run together, and each is judged by a test of its own. */
let regressions: Promise<Totals> | undefined;

for (const { seed, overrides, cause } of REGRESSIONS) {
  test(`seed ${seed}: ${cause}`, async () => {
    regressions ??= program.run(REGRESSIONS, { workers: WORKERS, keepGoing: true });
    const { seeds, failures } = await regressions;
    assert.is(seeds, REGRESSIONS.length);
    assert.equal(
      textsOf(
        failures.filter((one) => one.seed === seed),
        overrides,
      ),
      [],
    );
  });
}

thorough("the rules catch the bugs that they are there for", async () => {
  const { trials, survivors, byAnother, broken } = await runMutants({ only: WITNESSES, seeds: 100, workers: WORKERS });
  assert.equal([survivors, byAnother, broken], [[], [], []]);
  const rules = trials.map(({ verdict }) => (verdict.kind === "caught" ? verdict.failure.rule : 0));
  assert.equal(
    rules.sort((a, b) => a - b),
    [1, 2, 3, 4, 5, 7, 8, 10, 11, 12, 13, 14, 15],
  );
});

test(`${FIXED} fixed seeds find nothing`, () => run(1, FIXED));

test(`${FRESH} fresh seeds from ${firstFresh} find nothing`, () => run(firstFresh, FRESH));

// Not of each seed: where a cluster is founded late its clients may have given up before.
thorough("every kind of fault has happened, and calls were answered", () => {
  assert.ok(all.calls > all.seeds, `${all.calls} calls of ${all.seeds} seeds were answered`);
  assert.equal(
    FAULT_KINDS.filter((kind) => (all.counts[kind] ?? 0) === 0),
    [],
  );
});

test.run();
