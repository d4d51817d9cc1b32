import { test } from "uvu";
import * as assert from "uvu/assert";
import { addTotals, noTotals } from "./campaign.ts";
import { FAULT_KINDS, MIN_SEEDS } from "./coverage.ts";
import { passSeeds } from "./seeds.ts";

const SEEDS = 100;

test(`${SEEDS} fixed seeds find nothing, every kind of fault has happened, and calls were answered`, async () => {
  const all = noTotals();
  const absent = () => FAULT_KINDS.filter((kind) => !all.counts[kind]);
  // Any change of the code shifts the runs, so a rare fault may take further seeds.
  function* runs() {
    for (let seed = 1; seed <= (absent().length > 0 ? MIN_SEEDS : SEEDS); seed++) yield { seed, overrides: {} };
  }
  await passSeeds(runs(), { done: (_seed, totals) => addTotals(all, totals) });
  console.log(`${all.seeds} seeds ran`);
  assert.equal(absent(), []);
  // Only the total counts: in a single seed the clients may give up before the cluster has bootstrapped.
  assert.ok(all.calls > all.seeds, `${all.calls} calls of ${all.seeds} seeds were answered`);
});

test.run();
