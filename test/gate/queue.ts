// Runs jobs side by side, in the order given.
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
    else for (const [name, part] of bySuite(job.suites, outcome)) report.add(name, part, judgeSuite(part));
    return report.failed === failed;
  }

  const waiting = jobs.values();
  const work = async (_: unknown, lane: number) => {
    for (const job of waiting) await passes.set(job, run(job, lane)).get(job);
  };
  await Promise.all(Array.from({ length: lanes }, work));
}

/** Splits the output of together.ts. The suite that ran last answers for how the process ended. */
function bySuite(names: readonly string[], outcome: Outcome): [string, Outcome][] {
  const parts = outcome.output.split(/^SUITE ENDED after (\d+) ms of CPU$/m);
  const ended = (parts.length - 1) / 2;
  return names.map((name, index) => {
    const ending = index === Math.min(ended, names.length - 1) ? outcome : { code: 0, timedOut: false, strays: 0 };
    const output = (parts[2 * index] ?? "") + (ended === names.length && index === ended - 1 ? parts.at(-1) : "");
    return [name, { ...ending, output, cpuMs: names.length === 1 ? outcome.cpuMs : Number(parts[2 * index + 1] ?? 0) }];
  });
}
