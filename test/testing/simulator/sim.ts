/**
 * The program `npm run sim`: campaigns of the simulator, from the command line.
 */

import { FAULTS, OPT_IN_FAULTS } from "../../../src/testing/simulator/faults/faults.ts";
import { campaign, type Failure, type Totals } from "./campaign.ts";
import { missing, notMet, whyNotJudged } from "./coverage.ts";
import { runMutants } from "./mutants/run.ts";
import { parseOptions, type SimOptions, USAGE } from "./options.ts";
import { realParts } from "./parts.ts";
import { replayOf, runsFrom, WorkerProgram } from "./workers.ts";

const PROGRESS_MS = 60_000;
const INTERRUPTIONS = [
  ["SIGINT", 130],
  ["SIGTERM", 143],
] as const;

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function run(options: SimOptions): Promise<Totals> {
  const { firstSeed, seeds, overrides, keepGoing, trace, hash, workers, json } = options;
  const found = (failure: Failure): void => {
    // Report at once, so that an interrupted campaign still shows its failures.
    process.exitCode = 1;
    (json ? process.stderr : process.stdout).write(linesOf(failure, options));
  };
  if (!trace && !hash) {
    // Start before the workers, so that an early interruption also prints the progress.
    const { count, end } = reportProgress(seeds);
    const done = (_seed: number, { failures }: Totals): void => {
      count();
      for (const failure of failures) found(failure);
    };
    try {
      const program = await WorkerProgram.build({ runtime: options.runtime });
      return await program
        .run(runsFrom(firstSeed, seeds, overrides), { workers, keepGoing, done })
        .finally(program.remove);
    } finally {
      end();
    }
  }
  return campaign({ firstSeed, seeds, overrides, tracing: trace, failFast: !keepGoing }, realParts, (outcome) => {
    for (const line of outcome.trace) print(line);
    if (hash) print(`${outcome.seed} ${outcome.hash}`);
    if (outcome.violation !== undefined) found({ seed: outcome.seed, ...outcome.violation });
  });
}

/** Prints progress, so that a long campaign does not look hung. It uses stderr, because a program may parse stdout. */
function reportProgress(seeds: number): { readonly count: () => void; readonly end: () => void } {
  const began = performance.now();
  let done = 0;
  const printProgress = (): void => {
    const seconds = (performance.now() - began) / 1000;
    process.stderr.write(
      `${done} of ${seeds} seeds after ${seconds.toFixed(0)} s (${(done / seconds).toFixed(1)}/s)\n`,
    );
  };
  const timer = setInterval(printProgress, PROGRESS_MS);
  process.once("exit", printProgress);
  const end = (): void => {
    clearInterval(timer);
    process.off("exit", printProgress);
  };
  return { count: () => void done++, end };
}

function report(totals: Totals, seconds: number): void {
  const counts = Object.entries(totals.counts).sort(([a], [b]) => (a < b ? -1 : 1));
  for (const [kind, count] of counts) print(`  ${kind.padEnd(32)} ${count}`);
  const rate = (totals.seeds / seconds).toFixed(1);
  const hours = (totals.simulatedMs / 3_600_000).toFixed(2);
  print(
    `${totals.seeds} seeds in ${seconds.toFixed(1)} s (${rate}/s), ${hours} simulated hours, ${totals.steps} steps, ${totals.calls} calls answered`,
  );
  if (totals.failures.length > 0) print(`FAILED: ${totals.failures.length} seeds`);
}

function linesOf({ seed, rule, statement, text }: Failure, { overrides }: SimOptions): string {
  return `FAILED rule ${rule} (${statement}): ${text}\n  replay: ${replayOf(seed, overrides)}\n`;
}

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2));
  // A seed in this process never yields to a signal handler, and there are no workers to clean up.
  if (!options.trace && !options.hash)
    for (const [name, code] of INTERRUPTIONS) process.once(name, () => process.exit(code));
  if (options.help) print(USAGE);
  else if (options.listFaults) for (const kind of Object.keys({ ...FAULTS, ...OPT_IN_FAULTS })) print(kind);
  else if (options.mutants !== undefined) {
    const { firstSeed, seeds, workers, runtime, mutants, record, json } = options;
    const only = mutants === "" ? {} : { only: mutants.split(",") };
    const result = await runMutants({
      ...only,
      firstSeed,
      seeds,
      workers,
      runtime,
      record,
      print: json ? () => {} : print,
    });
    if (json) print(JSON.stringify(result));
    return result.survivors.length > 0 || result.broken.length > 0 ? 1 : 0;
  } else {
    const began = performance.now();
    const totals = await run(options);
    const seconds = (performance.now() - began) / 1000;
    const notJudged = whyNotJudged(options.overrides, totals);
    const never = notJudged === undefined ? missing(totals) : null;
    const failures = totals.failures.map((failure) => ({
      ...failure,
      replay: replayOf(failure.seed, options.overrides),
    }));
    if (options.json) print(JSON.stringify({ ...totals, failures, seconds, never }));
    else report(totals, seconds);
    const isMissing = never !== null && never.length > 0;
    if (isMissing && !options.json) print(`FAILED: never happened: ${never.join(", ")}`);
    if (notJudged !== undefined && !options.json) print(`coverage not judged: ${notJudged}`);
    const rare = notJudged === undefined ? notMet(totals) : [];
    if (rare.length > 0 && !options.json)
      print(`rare events that did not occur (normal for this few seeds): ${rare.join(", ")}`);
    return totals.failures.length > 0 || isMissing ? 1 : 0;
  }
  return 0;
}

// A reader such as `head` may close the pipe before the trace ends.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") throw error;
  process.exit();
});

try {
  process.exitCode = await main();
} catch (error) {
  if (!(error instanceof TypeError)) throw error;
  print(error.message);
  print(USAGE);
  process.exitCode = 2;
}
