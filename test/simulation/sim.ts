/**
 * The program `npm run sim`: campaigns of the simulator, from the command line.
 */

import { FAULTS, OPT_IN_FAULTS } from "../../src/simulator/faults/faults.ts";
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

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

async function run(options: SimOptions): Promise<Totals> {
  const { firstSeed, seeds, overrides, keepGoing, trace, hash, workers, json } = options;
  const found = (failure: Failure): void => {
    // Whatever ends the campaign before its time, what it has found is known.
    process.exitCode = 1;
    (json ? process.stderr : process.stdout).write(linesOf(failure, options));
  };
  if (!trace && !hash) {
    // Before there is anything to be seen of it: whoever interrupts it then is told, too.
    const { count, end } = tellProgress(seeds);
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
    for (const line of outcome.trace) say(line);
    if (hash) say(`${outcome.seed} ${outcome.hash}`);
    if (outcome.violation !== undefined) found({ seed: outcome.seed, ...outcome.violation });
  });
}

/** A campaign of an hour that says nothing looks like one that hangs; beside what it prints, which may be read by a program. */
function tellProgress(seeds: number): { readonly count: () => void; readonly end: () => void } {
  const began = performance.now();
  let done = 0;
  const tell = (): void => {
    const seconds = (performance.now() - began) / 1000;
    process.stderr.write(
      `${done} of ${seeds} seeds after ${seconds.toFixed(0)} s (${(done / seconds).toFixed(1)}/s)\n`,
    );
  };
  const timer = setInterval(tell, PROGRESS_MS);
  process.once("exit", tell);
  const end = (): void => {
    clearInterval(timer);
    process.off("exit", tell);
  };
  return { count: () => void done++, end };
}

function report(totals: Totals, seconds: number): void {
  const counts = Object.entries(totals.counts).sort(([a], [b]) => (a < b ? -1 : 1));
  for (const [kind, count] of counts) say(`  ${kind.padEnd(32)} ${count}`);
  const rate = (totals.seeds / seconds).toFixed(1);
  const hours = (totals.simulatedMs / 3_600_000).toFixed(2);
  say(
    `${totals.seeds} seeds in ${seconds.toFixed(1)} s (${rate}/s), ${hours} simulated hours, ${totals.steps} steps, ${totals.calls} calls answered`,
  );
  if (totals.failures.length > 0) say(`FAILED: ${totals.failures.length} seeds`);
}

function linesOf({ seed, rule, statement, text }: Failure, { overrides }: SimOptions): string {
  return `FAILED rule ${rule} (${statement}): ${text}\n  replay: ${replayOf(seed, overrides)}\n`;
}

async function main(): Promise<number> {
  const options = parseOptions(process.argv.slice(2));
  // Where seeds run in this very process there is no time to hear of an interruption, and nothing to clear away.
  if (!options.trace && !options.hash)
    for (const [name, code] of INTERRUPTIONS) process.once(name, () => process.exit(code));
  if (options.help) say(USAGE);
  else if (options.listFaults) for (const kind of Object.keys({ ...FAULTS, ...OPT_IN_FAULTS })) say(kind);
  else if (options.mutants !== undefined) {
    const { firstSeed, seeds, workers, runtime, mutants, json } = options;
    const only = mutants === "" ? {} : { only: mutants.split(",") };
    const result = await runMutants({ ...only, firstSeed, seeds, workers, runtime, say: json ? () => {} : say });
    if (json) say(JSON.stringify(result));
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
    if (options.json) say(JSON.stringify({ ...totals, failures, seconds, never }));
    else report(totals, seconds);
    const isMissing = never !== null && never.length > 0;
    if (isMissing && !options.json) say(`FAILED: never happened: ${never.join(", ")}`);
    if (notJudged !== undefined && !options.json) say(`coverage not judged: ${notJudged}`);
    const rare = notJudged === undefined ? notMet(totals) : [];
    if (rare.length > 0 && !options.json)
      say(`rare events that did not occur (normal for this few seeds): ${rare.join(", ")}`);
    return totals.failures.length > 0 || isMissing ? 1 : 0;
  }
  return 0;
}

// A story is long, and whoever reads it may have read enough: `| head` closes the pipe.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") throw error;
  process.exit();
});

try {
  process.exitCode = await main();
} catch (error) {
  if (!(error instanceof TypeError)) throw error;
  say(error.message);
  say(USAGE);
  process.exitCode = 2;
}
