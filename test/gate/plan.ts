// What the gate shares between its stages: the options of a run and the way jobs are run.
import { existsSync } from "node:fs";
import { cpus } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { type Runtime, root } from "../runtimes.ts";
import { type Outcome, type RunOptions, runCommand } from "./process.ts";
import { judgeCommand, type Report, type Verdict } from "./report.ts";

export interface Plan {
  readonly runtimes: readonly Runtime[];
  readonly report: Report;
  readonly match: string;
  /** True for `npm run test:full`. */
  readonly full: boolean;
  /** How many processes run at once while no core is idle. */
  readonly jobs: number;
  /** Multiplies every time limit. */
  readonly patience: number;
}

export interface Job {
  readonly name: string;
  readonly command: readonly string[];
  readonly limitMs: number;
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly judge?: (outcome: Outcome) => Verdict;
  /** Rewrites the output of a failure. */
  readonly explain?: (output: string) => Promise<string>;
}

/**
 * Runs the jobs in order, `atOnce` at a time. Many suites mostly wait for timers and sockets, so further ones start while
 * a core is idle, up to `atMost`. Resolves to the outcomes in the order of the jobs.
 */
export async function runJobs(
  plan: Plan,
  jobs: readonly Job[],
  atOnce: number = plan.jobs,
  atMost: number = atOnce,
): Promise<Outcome[]> {
  const outcomes: Promise<Outcome>[] = [];
  const running = new Map<number, Promise<unknown>>();
  const lanes = Math.ceil(atMost);
  for (const job of jobs) {
    while (running.size >= atOnce) {
      const idleness = running.size < lanes ? [hasIdleCore()] : [];
      if ((await Promise.race([...running.values(), ...idleness])) === true) break;
    }
    let lane = 0;
    while (running.has(lane)) lane++;
    const outcome = runJob(plan, job, `${lane}/${lanes}`).finally(() => running.delete(lane));
    running.set(lane, outcome);
    outcomes.push(outcome);
  }
  return Promise.all(outcomes);
}

async function runJob(plan: Plan, job: Job, lane: string): Promise<Outcome> {
  const outcome = await runCommand(job.command, optionsOf(plan, job, lane));
  const verdict = (job.judge ?? judgeCommand)(outcome);
  // An edit during the run can make `explain` fail, which must not hide the failure.
  const explained = verdict.failed > 0 ? await job.explain?.(outcome.output).catch(() => undefined) : undefined;
  plan.report.add(job.name, { ...outcome, output: explained ?? outcome.output }, verdict);
  return outcome;
}

const SAMPLE_MS = 100;

/** Whether a third of a core goes unused during the next sample. */
async function hasIdleCore(): Promise<boolean> {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0);
  const before = idleMs();
  await setTimeout(SAMPLE_MS);
  return idleMs() - before > SAMPLE_MS / 3;
}

function optionsOf(plan: Plan, job: Job, lane: string): RunOptions {
  return {
    limitMs: job.limitMs * plan.patience,
    ...(job.cwd !== undefined && { cwd: job.cwd }),
    env: { VIEWSTAMP_PATIENCE: String(plan.patience), VIEWSTAMP_LANE: lane, ...job.env },
  };
}

/** The command line of a JavaScript tool that npm installed, run without the wrapper in `.bin`. */
export function tool(path: string, ...args: string[]): string[] {
  return [process.execPath, join(root, "node_modules", path), ...args];
}

export function present(paths: readonly string[]): string[] {
  return paths.filter((path) => existsSync(join(root, path)));
}
