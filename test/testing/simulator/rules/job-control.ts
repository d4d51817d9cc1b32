/**
 * The part of the jobs model for rules 35 to 38: a queue's limits, priorities, time limits, steps and messages.
 * @module
 */

import type {
  JobPage,
  JobRef,
  QueueLimits,
  RunOptions,
  WorkReply,
} from "../../../../src/services/jobs/machine/calls.ts";
import type { NextRun, StepValue } from "../../../../src/services/jobs/machine/control-calls.ts";
import type { RecordInput } from "../../../../src/services/jobs/machine/journal/calls.ts";

export interface ModelJob extends JobRef, RunOptions {
  readonly attempts: number;
  state: "pending" | "running" | "done" | "failed" | "cancelled";
  order: number;
  attempt: number;
  result?: unknown;
  /** The live attempt. A cancelled job has one until its worker lets go. */
  live?: { readonly token: bigint; readonly session: string; readonly worker: number } | undefined;
  /** Whether it has failed in a queue with `failedHoldsKey`. */
  holdsKey?: boolean;
  /** The retry of a lost attempt may have to wait for others, whatever its priority. */
  wasLost?: true;
  /** Whether its next new step gives its attempts back, because it has lost a worker or met its time limit. */
  wasCutOff?: boolean;
  /** How often a step has done so, and how many attempts no longer count. */
  comebacks?: number;
  renewed?: number;
  readonly steps: Map<string, unknown>;
  readonly messages: Map<string, unknown>;
  awaits?: string | undefined;
  /** What workers of version 3 have recorded. No step of the workload fails, so nothing is forgotten. */
  readonly journal: Map<string, RecordInput>;
  /** By the names of their records. */
  readonly children: Map<string, ModelJob>;
}

export class QueueModel {
  readonly jobs: Map<string, ModelJob> = new Map();
  limits: QueueLimits = {};
  isPaused = false;
  readonly pausedGroups: Set<string> = new Set();
  #groupStarts: [group: string, at: number][] = [];
  /** The dates of the starts that count towards the rate. */
  #starts: number[] = [];
  readonly #violated: (rule: 35 | 36 | 37 | 38, text: string) => void;

  constructor(violated: (rule: 35 | 36 | 37 | 38, text: string) => void) {
    this.#violated = violated;
  }

  /**
   * Call before each entry. A start that has left the window stays out, even if the date then steps back. Removing a
   * rate forgets its starts, also those that such a step has put in the future.
   */
  advance(dateOf: () => number): void {
    if (this.#groupStarts.length > 0) {
      const from = dateOf() - (this.limits.groupRate?.perMs ?? -Infinity);
      this.#groupStarts = this.#groupStarts.filter(([, at]) => at > from);
    }
    if (this.#starts.length === 0) return;
    const from = dateOf() - (this.limits.rate?.perMs ?? -Infinity);
    this.#starts = this.#starts.filter((at) => at > from);
  }

  starting(job: ModelJob, taken: WorkReply["jobs"][number], date: number, level: number): void {
    const { concurrency, rate, groupRate } = this.limits;
    const { id, timeLimitMs, group } = job;
    if (this.isPaused) this.#violated(35, `${id} starts in a paused queue`);
    if (concurrency && this.#live().length >= concurrency) this.#violated(35, `${id} exceeds the concurrency`);
    if (rate && this.#starts.push(date) > rate.limit) this.#violated(35, `jobs start at ${this.#starts}`);
    if (this.#isGroupFull(job)) this.#violated(35, `${id} exceeds the concurrency of group ${job.group}`);
    if (group !== undefined && this.pausedGroups.has(group)) this.#violated(35, `${id} starts in a paused group`);
    if (group !== undefined && groupRate) {
      this.#groupStarts.push([group, date]);
      if (this.#groupStarts.filter(([other]) => other === group).length > groupRate.limit)
        this.#violated(35, `the jobs of groups start at ${this.#groupStarts}`);
    }
    if (timeLimitMs !== (level === 1 ? undefined : taken.timeLimitMs))
      this.#violated(37, `${id} starts without its time limit`);
    this.endWait(job);
    const given = JSON.stringify((taken.steps ?? []).map(({ name, value }) => [name, value]));
    const recorded = JSON.stringify([...job.steps]);
    if (given !== recorded) this.#violated(38, `${id} starts with the steps ${given}, not ${recorded}`);
    if (job.journal.size > 0 && level < 3) this.#violated(38, `${id} starts on a worker that cannot read its journal`);
    const last = new Map(taken.journal?.records.map((record) => [record.name, record]));
    if (`${[...last.keys()]}` !== `${[...job.journal.keys()]}`)
      this.#violated(38, `${id} starts with the journal ${[...last.keys()]}, not ${[...job.journal.keys()]}`);
    for (const { name, kind, value } of job.journal.values())
      if (kind !== "child" && last.get(name)?.value !== (kind === "wait" ? job.messages.get(name) : value))
        this.#violated(38, `${id} starts with ${last.get(name)?.value} for ${name}`);
    for (const [name, child] of job.children) {
      const { state, value } = last.get(name) ?? {};
      const isOpen = child.state === "pending" || child.state === "running";
      if (state !== (isOpen ? "open" : child.state) || (state === "done" && value !== child.result))
        this.#violated(38, `${id} starts with ${name} ${state} as ${value}, but ${child.id} is ${child.state}`);
    }
  }

  journaled(job: ModelJob, record: RecordInput, isLive: boolean): void {
    if (!isLive) this.#violated(38, `an attempt of ${job.id} that has ended records ${record.name}`);
    if (job.journal.has(record.name)) this.#violated(38, `${record.name} of ${job.id} is recorded twice`);
    job.journal.set(record.name, record);
  }

  /** `waiting` has the jobs that the worker has left behind. */
  checkPriority(started: readonly ModelJob[], waiting: JobPage, level: number): void {
    const lowest = Math.min(...started.map(({ priority = 0 }) => priority));
    for (const { id, heldBy } of waiting.jobs) {
      const job = this.jobs.get(id) as ModelJob;
      if (
        (job.priority ?? 0) > lowest &&
        !job.wasLost &&
        !this.pausedGroups.has(job.group ?? "") &&
        // The machine may count a start for slightly longer than its window.
        !(this.limits.groupRate && heldBy === "groupRate") &&
        (level > 2 || job.journal.size === 0) &&
        !this.#isGroupFull(job)
      )
        this.#violated(36, `a job of priority ${lowest} starts before ${id}, which has ${job.priority}`);
    }
  }

  stepRecorded(job: ModelJob, { name, value }: StepValue, isLive: boolean): void {
    if (!isLive) this.#violated(38, `an attempt of ${job.id} that has ended records step ${name}`);
    if (job.steps.has(name)) this.#violated(38, `step ${name} of ${job.id} is recorded twice`);
    job.steps.set(name, value);
  }

  suspended(job: ModelJob, next: NextRun): void {
    if (next.type === "sleep") this.stepRecorded(job, { name: next.name }, true);
    if (next.type === "wait") job.awaits = next.name;
  }

  /** The job has its message, or has waited long enough. */
  endWait(job: ModelJob): void {
    if (job.awaits !== undefined) job.steps.set(job.awaits, job.messages.get(job.awaits));
    job.awaits = undefined;
  }

  #isGroupFull({ group }: ModelJob): boolean {
    const running = this.#live().filter((other) => other.group === group).length;
    return group !== undefined && running >= (this.limits.groupConcurrency ?? Infinity);
  }

  #live(): ModelJob[] {
    return [...this.jobs.values()].filter(({ live }) => live !== undefined);
  }
}
