// Runs seeds of the default mix for a test, which fails with the command that replays the seed.
import * as assert from "uvu/assert";
import type { Totals } from "./campaign.ts";
import { FIRST_COMPLETE_SEED } from "./plan.ts";
import { type Run, type RunOptions, replayOf, runsFrom, WorkerProgram } from "./workers.ts";

/** A worker is faster than this process, by its bundle, its runtime and its flags. */
export async function passSeeds(runs: Iterable<Run>, options?: RunOptions): Promise<Totals> {
  const program = await WorkerProgram.build();
  const totals = await program.run(runs, options).finally(program.remove);
  for (const { seed, rule, statement, text } of totals.failures)
    assert.unreachable(`rule ${rule} (${statement}): ${text}; replay: ${replayOf(seed, {})}`);
  return totals;
}

/** Begins at `VIEWSTAMP_SEED` or at the clock. Files that get the same variable differ in their `offset`. */
export async function passFresh(seeds: number, offset: number): Promise<Totals> {
  const given = Number(process.env["VIEWSTAMP_SEED"] ?? Date.now() * 1000);
  const base = given < FIRST_COMPLETE_SEED ? FIRST_COMPLETE_SEED + Math.abs(given) : given;
  // Printed first, so that the seeds are known even if this process dies.
  console.log(`${seeds} fresh seeds from ${base + offset}; repeat them with VIEWSTAMP_SEED=${base}`);
  const totals = await passSeeds(runsFrom(base + offset, seeds, {}));
  assert.is(totals.seeds, seeds);
  return totals;
}
