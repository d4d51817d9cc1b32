// The one queue in which all checks run.
import { cpus } from "node:os";
import { setTimeout } from "node:timers/promises";
import { type Outcome, type RunOptions, runCommand } from "./process.ts";
import { judgeCommand, type Report, type Verdict } from "./report.ts";
import type { Verdicts } from "./verdicts.ts";

export interface Job extends RunOptions {
  readonly name: string;
  readonly command: readonly string[];
  /** The program under test/ from which its inputs follow. Without one, every file is an input. */
  readonly file?: string;
  /** An estimate. */
  readonly seconds: number;
  /** Why nothing may run beside it. */
  readonly alone?: string;
  /** The job that makes what this one uses. */
  readonly needs?: Job;
  readonly judge?: (outcome: Outcome) => Verdict;
  /** Rewrites the output of a failure. */
  readonly explain?: (output: string) => string;
}

interface QueueOptions {
  readonly report: Report;
  /** How many jobs run at once while no core is idle. */
  readonly atOnce: number;
  /** Multiplies every time limit. */
  readonly patience: number;
  readonly verdicts?: Verdicts;
}

/** A job this long has busy phases that a sample cannot foresee, so it never starts just because a core is idle. */
const LONG_SECONDS = 60;
const SAMPLE_MS = 100;

/** Many suites mostly wait for timers and sockets, so up to three times as many run while a core is idle. */
export async function runJobs(
  jobs: readonly Job[],
  { report, atOnce, patience, verdicts }: QueueOptions,
): Promise<void> {
  const due = jobs.filter((job) => !verdicts?.reuse(job, patience));
  const needed = new Set(due.flatMap(({ needs }) => needs ?? []));
  const waiting = [...needed, ...due.sort((a, b) => Number(!!a.alone) - Number(!!b.alone) || b.seconds - a.seconds)];
  const lanes: ({ job: Job; ended: Promise<void> } | undefined)[] = Array(Math.ceil(3 * atOnce)).fill(undefined);
  const passed = new Map<Job, boolean>();

  async function run(job: Job, lane: number): Promise<void> {
    if (job.needs && !passed.get(job.needs))
      return report.skip({ title: job.name, reason: `needs ${job.needs.name}, which failed`, kind: "expected" });
    const env = { VIEWSTAMP_PATIENCE: String(patience), VIEWSTAMP_LANE: `${lane}/${lanes.length}`, ...job.env };
    const outcome = await runCommand(job.command, { ...job, env, limitMs: job.limitMs * patience });
    const verdict = (job.judge ?? judgeCommand)(outcome);
    const explained = verdict.failed > 0 ? job.explain?.(outcome.output) : undefined;
    verdicts?.store(job, patience, outcome, verdict);
    report.add(job.name, { ...outcome, output: explained ?? outcome.output }, verdict);
    passed.set(job, verdict.failed === 0);
  }

  while (waiting.length > 0 || lanes.some(Boolean)) {
    const running = lanes.filter((lane) => lane !== undefined);
    const long = running.filter(({ job }) => job.seconds >= LONG_SECONDS).length;
    const job = waiting.find(
      ({ needs, alone, seconds }) =>
        (!needs || passed.has(needs)) &&
        running.every((other) => !alone && !other.job.alone) &&
        (seconds < LONG_SECONDS || long < atOnce),
    );
    const lane = lanes.indexOf(undefined);
    if (!job || running.length >= atOnce) {
      const idleness = job && lane >= 0 ? [hasIdleCore()] : [];
      if ((await Promise.race([...running.map(({ ended }) => ended), ...idleness])) !== true) continue;
    }
    waiting.splice(waiting.indexOf(job), 1);
    lanes[lane] = { job, ended: run(job, lane).finally(() => (lanes[lane] = undefined)) };
  }
}

/** Whether a third of a core goes unused during the next sample. */
async function hasIdleCore(): Promise<boolean> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  const before = idleMs();
  await setTimeout(SAMPLE_MS);
  return idleMs() - before > SAMPLE_MS / 3;
}
