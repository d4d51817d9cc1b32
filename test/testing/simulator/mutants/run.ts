/**
 * Bundles each mutant and runs seeds until a rule catches it, beginning with its recorded seed. A catch counts only if
 * the real code passes the same seed.
 * @module
 */

import { readFileSync, writeFileSync } from "node:fs";
import { HANG_MS } from "../../../harness/within.ts";
import type { RuntimeName } from "../../../runtimes.ts";
import type { Failure } from "../campaign.ts";
import { type Run, runsFrom, WorkerHangs, WorkerProgram } from "../workers.ts";
import type { Mutant } from "./mutant.ts";
import { MUTANTS } from "./table.ts";

export interface MutantsOptions {
  /** Defaults to all of them. */
  readonly mutants?: readonly Mutant[];
  /** Ignores a seed that breaks another rule than the mutant names, and keeps searching. */
  readonly expectedRulesOnly?: boolean;
  /** Selects the mutants whose name contains one of these. */
  readonly only?: readonly string[];
  /** The seed to try first, by name. Defaults to those of seeds.json. */
  readonly recorded?: Readonly<Record<string, number>>;
  /** Writes each catching seed to seeds.json, and begins with the mutants that have none. */
  readonly record?: boolean;
  /** How many seeds a search takes at most. */
  readonly seeds?: number;
  /** How long a mutant may take for one seed. */
  readonly limitMs?: number;
  /** How many mutants run at a time. */
  readonly workers?: number;
  readonly firstSeed?: number;
  readonly runtime?: RuntimeName | undefined;
  readonly print?: (line: string) => void;
}

export type Verdict =
  | { readonly kind: "caught"; readonly failure: Failure }
  | { readonly kind: "survived" }
  /** Its process ended without a verdict. */
  | { readonly kind: "broke"; readonly text: string };

export interface Trial {
  readonly mutant: Mutant;
  readonly verdict: Verdict;
  readonly seeds: number;
  readonly seconds: number;
  /** Seeds that the real code fails too, so they prove nothing. */
  readonly voidSeeds: readonly number[];
}

export interface MutantsResult {
  readonly trials: readonly Trial[];
  readonly survivors: readonly string[];
  /** Caught by a rule that the mutant does not name. */
  readonly byAnother: readonly string[];
  readonly broken: readonly string[];
}

const DEFAULT_SEEDS = 2000;
/** Ends the search of a mutant that spins on every seed. */
const MAX_TIMEOUTS = 10;
/** The seed that last caught each mutant. It is only tried first, so a stale one costs a search and no verdict. */
const SEEDS = new URL("seeds.json", import.meta.url);

const readSeeds = (): Record<string, number> => JSON.parse(readFileSync(SEEDS, "utf8"));

/** Writes at once, so that an interrupted search keeps its finds. Drops the seeds of mutants that are gone. */
function recordSeed(name: string, seed: number): void {
  const names = MUTANTS.map((mutant) => mutant.name).sort();
  writeFileSync(SEEDS, `${JSON.stringify({ ...readSeeds(), [name]: seed }, names, 2)}\n`);
}

export async function runMutants(options: MutantsOptions = {}): Promise<MutantsResult> {
  const { mutants = MUTANTS, only, workers = 1, runtime, recorded = readSeeds(), record, print = () => {} } = options;
  const waiting = mutants.filter(({ name }) => only === undefined || only.some((part) => name.includes(part)));
  if (waiting.length === 0) throw new TypeError(`--mutants: no mutant has ${only?.join(" or ")} in its name`);
  if (record) waiting.sort((a, b) => Number(a.name in recorded) - Number(b.name in recorded));
  const real = await WorkerProgram.build({ limitMs: HANG_MS, runtime });
  // Many mutants are caught by the same seed.
  const controls = new Map<string, Promise<boolean>>();
  const realPasses: Control = (run) => {
    const key = JSON.stringify(run);
    if (!controls.has(key))
      controls.set(
        key,
        real.run([run]).then(({ failures }) => failures.length === 0),
      );
    return controls.get(key)!;
  };
  try {
    const trials: Trial[] = [];
    const work = async (): Promise<void> => {
      for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
        const trial = await tried(next, realPasses, { ...options, recorded });
        if (record && trial.verdict.kind === "caught") recordSeed(next.name, trial.verdict.failure.seed);
        trials.push(trial);
        print(lineOf(trial));
      }
    };
    await Promise.all(Array.from({ length: workers }, work));
    const result = resultOf(trials);
    print(summaryOf(result));
    const searched = trials.filter(({ seeds }) => seeds > 1).length;
    if (searched > 0 && !record) print(`${searched} needed a search; --record stores the seeds that it finds`);
    return result;
  } finally {
    real.remove();
  }
}

type Control = (run: Run) => Promise<boolean>;

async function tried(mutant: Mutant, realPasses: Control, options: MutantsOptions): Promise<Trial> {
  const program = await WorkerProgram.build({
    patches: mutant.patches,
    limitMs: options.limitMs ?? HANG_MS,
    runtime: options.runtime,
  });
  try {
    return await hunted(mutant, program, realPasses, options);
  } finally {
    program.remove();
  }
}

/** Runs the seeds in a separate process, because a mutant may hang or crash. */
async function hunted(
  mutant: Mutant,
  program: WorkerProgram,
  realPasses: Control,
  { seeds = DEFAULT_SEEDS, firstSeed = 1, expectedRulesOnly = false, recorded }: MutantsOptions,
): Promise<Trial> {
  const { overrides = {} } = mutant;
  const began = performance.now();
  const voidSeeds: number[] = [];
  let done = 0;
  let timeouts = 0;
  const over = (verdict: Verdict): Trial => {
    return { mutant, verdict, seeds: done, seconds: (performance.now() - began) / 1000, voidSeeds };
  };
  const known = recorded?.[mutant.name];
  const runs = (function* () {
    if (known !== undefined) yield { seed: known, overrides };
    for (const run of runsFrom(firstSeed, seeds, overrides)) if (run.seed !== known) yield run;
  })();
  for (;;) {
    let failure: Failure | undefined;
    try {
      [failure] = (await program.run(runs, { done: () => done++ })).failures;
    } catch (error) {
      done++;
      // A stalled machine times out too, so a timeout does not show that any rule sees the bug.
      if (error instanceof WorkerHangs && ++timeouts < MAX_TIMEOUTS) continue;
      return over({ kind: "broke", text: (error as Error).message });
    }
    if (failure === undefined) break;
    if (expectedRulesOnly && !mutant.rules.includes(failure.rule)) continue;
    if (await realPasses({ seed: failure.seed, overrides })) return over({ kind: "caught", failure });
    voidSeeds.push(failure.seed);
  }
  return over({ kind: "survived" });
}

function resultOf(trials: readonly Trial[]): MutantsResult {
  const namesOf = (is: (trial: Trial) => boolean): string[] => trials.filter(is).map(({ mutant }) => mutant.name);
  return {
    trials,
    survivors: namesOf(({ verdict }) => verdict.kind === "survived"),
    byAnother: namesOf((trial) => trial.verdict.kind === "caught" && !isExpected(trial)),
    broken: namesOf(({ verdict }) => verdict.kind === "broke"),
  };
}

function isExpected({ mutant, verdict }: Trial): boolean {
  return verdict.kind === "caught" && mutant.rules.includes(verdict.failure.rule);
}

function lineOf(trial: Trial): string {
  const { mutant, seeds, seconds, voidSeeds } = trial;
  const spent = `${seeds} seeds, ${seconds.toFixed(1)} s`;
  const expected = `rule ${mutant.rules.join(" or ")}`;
  const without = voidSeeds.length === 0 ? "" : `; the real code fails seeds ${voidSeeds.join(", ")}`;
  return `${mutant.name.padEnd(72)} ${verdictOf(trial, expected)} (${spent}${without})`;
}

function verdictOf(trial: Trial, expected: string): string {
  const { verdict } = trial;
  switch (verdict.kind) {
    case "caught": {
      const { rule, seed, text } = verdict.failure;
      const other = isExpected(trial) ? "" : `, expected was ${expected}: ${text.slice(0, 300)}`;
      return `caught by rule ${rule} at seed ${seed}${other}`;
    }
    case "survived":
      return `SURVIVED, expected was ${expected}`;
    case "broke":
      return `BROKE its process: ${verdict.text}`;
  }
}

function summaryOf({ trials, survivors, byAnother, broken }: MutantsResult): string {
  const caught = trials.length - survivors.length - broken.length;
  const others = byAnother.length === 0 ? "" : `, ${byAnother.length} of them by another rule than expected`;
  return `${caught} of ${trials.length} mutants caught${others}; ${survivors.length} survived, ${broken.length} broke`;
}
