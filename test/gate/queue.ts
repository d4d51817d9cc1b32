// Runs jobs side by side, in the order given.
import { dirname } from "node:path";
import { type Outcome, type RunOptions, runCommand } from "./process.ts";
import { judgeCommand, judgeSuite, type Report } from "./report.ts";

export interface Job extends RunOptions {
  readonly name: string;
  readonly command: readonly string[];
  /** The names of the uvu suites that it runs. Without them, the exit code is its one test. */
  readonly suites?: readonly string[];
  /** An earlier job, which makes what this one uses. */
  readonly needs?: Job;
}

const ENDED_EARLY = "the process ended early, perhaps by a late error of an earlier suite in its folder";

export async function runJobs(jobs: readonly Job[], lanes: number, report: Report): Promise<void> {
  const passes = new Map<Job, Promise<boolean>>();

  async function run(job: Job, lane: number): Promise<boolean> {
    if (job.needs && (await passes.get(job.needs)) === false) {
      report.skip({ title: job.name, reason: `needs ${job.needs.name}, which failed`, kind: "expected" });
      return false;
    }
    // Each lane has ports of its own.
    const outcome = await runCommand(job.command, { ...job, env: { VIEWSTAMP_LANE: `${lane}/${lanes}`, ...job.env } });
    const { failed } = report;
    if (job.suites === undefined) report.add(job.name, outcome, judgeCommand(outcome));
    else reportSuites(job.suites, outcome, report);
    return report.failed === failed;
  }

  const waiting = jobs.values();
  const work = async (_: unknown, lane: number) => {
    for (const job of waiting) await passes.set(job, run(job, lane)).get(job);
  };
  await Promise.all(Array.from({ length: lanes }, work));
}

/** Splits the output of together.ts by suite. If the process ends early, the suite that was running fails. */
function reportSuites(names: readonly string[], outcome: Outcome, report: Report): void {
  if (names.length === 1) return report.add(names[0], outcome, judgeSuite(outcome));
  const parts = outcome.output.split(/^SUITE ENDED after (\d+) ms of CPU$/m);
  const ended = (parts.length - 1) / 2;
  const rest = { ...outcome, output: parts.at(-1), cpuMs: 0 };
  for (const [index, name] of names.entries()) {
    const part = { code: 0, timedOut: false, strays: 0, output: parts[2 * index], cpuMs: Number(parts[2 * index + 1]) };
    if (index < ended) report.add(name, part, judgeSuite(part));
    else if (index === ended) report.add(name, rest, { passed: 0, failed: 1, reason: ENDED_EARLY });
    else
      report.skip({ title: name, reason: `not run, because the process ended in ${names[ended]}`, kind: "expected" });
  }
  const verdict = judgeCommand(rest);
  if (ended === names.length && verdict.failed > 0)
    report.add(`${dirname(names[0])}/, after its suites`, rest, verdict);
}
