// Runs seeds of the default mix for a test, which fails with the command that replays the seed.
import * as assert from "uvu/assert";
import { campaign, type Totals } from "./campaign.ts";
import { fastParts } from "./fast-parts.ts";
import { FIRST_COMPLETE_SEED } from "./plan.ts";
import { type Run, type RunOptions, replayOf, runsFrom, WorkerProgram } from "./workers.ts";

function passed(totals: Totals): Totals {
  for (const { seed, rule, statement, text } of totals.failures)
    assert.unreachable(`rule ${rule} (${statement}): ${text}; replay: ${replayOf(seed, {})}`);
  return totals;
}

/** For a few seeds, which would not make up for the start of a worker. */
export async function passHere(firstSeed: number, seeds = 1): Promise<Totals> {
  return passed(await campaign({ firstSeed, seeds, failFast: true }, fastParts));
}

export async function passInWorker(runs: Iterable<Run>, options?: RunOptions): Promise<Totals> {
  const program = await WorkerProgram.build();
  return passed(await program.run(runs, options).finally(program.remove));
}

/** Begins at `VIEWSTAMP_SEED` or at the clock. Files that get the same variable differ in their `offset`. */
export async function passFresh(seeds: number, offset: number): Promise<Totals> {
  const given = Number(process.env["VIEWSTAMP_SEED"] ?? Date.now() * 1000);
  const base = given < FIRST_COMPLETE_SEED ? FIRST_COMPLETE_SEED + Math.abs(given) : given;
  // Printed first, so that the seeds are known even if this process dies.
  console.log(`${seeds} fresh seeds from ${base + offset}; repeat them with VIEWSTAMP_SEED=${base}`);
  const totals = await passInWorker(runsFrom(base + offset, seeds, {}));
  assert.is(totals.seeds, seeds);
  return totals;
}
