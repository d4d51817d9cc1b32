/**
 * The jobs that a user's machine adds in one step (docs/internals/lock-protocol.md#commits-across-machines). The limits
 * decide what steps do, so a change needs a new feature level.
 * @module
 */

import type { Participant, Participants } from "../../../kernel/machine/contracts/participants.ts";
import type { Outbox, Outboxes, OutboxStep } from "../../../kernel/machine/contracts/services.ts";
import { decodeValue, encodeValue } from "../../../kernel/protocol/codec/values.ts";
import { MachineError, ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { EntryContext, Notice } from "../../../kernel/protocol/machine.ts";
import { markOf } from "./buffer-marks.ts";
import type { AddInput } from "./calls.ts";
import { JOB_CARRIER, type JobOperations, type PendingJobs } from "./carrier.ts";
import { JOB_LEVELS } from "./levels.ts";
import { type AddedJobs, ANY_QUEUE } from "./quota/figures.ts";

export const MAX_JOBS_PER_STEP = 10_000;
export const MAX_JOB_BYTES_PER_STEP: number = 4 * 1024 * 1024;
/** Commands that pass the quota add no job while the machine's queues have this much unfinished. */
export const MAX_BACKLOG_BYTES: number = 8 * 1024 * 1024;

export const JOB_OUTBOXES: Outboxes = {
  open: (machines, queues, step) => new JobOutbox(machines, queues, step),
  isAnyFull: (machines, queues) =>
    queues.some((queue) => isAtLimit(machines, { queue })) || isBacklogOfTicksFull(machines, queues),
  whyTicksWait: "until its queues have room for more jobs; start more workers",
};

function isAtLimit(machines: Participants, job: Partial<AddInput>): boolean {
  try {
    machines.participant(JOB_CARRIER)?.operations.pending().add(job);
    return false;
  } catch (error) {
    if (error instanceof MachineError) return true;
    throw error;
  }
}

/** Ticks pass the quota, so this bounds their jobs. */
function isBacklogOfTicksFull(machines: Participants, queues: readonly string[]): boolean {
  const jobs = machines.participant(JOB_CARRIER)?.operations;
  return isBacklogFull(machines, queues, machines.hasLevel(JOB_LEVELS.shortages) ? jobs?.maxBacklogBytes() : undefined);
}

function isBacklogFull(machines: Participants, queues: readonly string[], maxBytes = MAX_BACKLOG_BYTES): boolean {
  const jobs = machines.participant(JOB_CARRIER)?.operations;
  return jobs !== undefined && queues.reduce((sum, queue) => sum + jobs.backlogBytes(queue), 0) >= maxBytes;
}

class JobOutbox implements Outbox {
  passesQuota = false;
  isStillFull: (() => boolean) | undefined;
  readonly #step: OutboxStep;
  readonly #addsTo: string[] = [];
  #keepsIds = false;
  readonly #machines: Participants;
  readonly #queues: readonly string[];
  readonly #jobs: Participant<JobOperations> | undefined;
  readonly #added: { readonly encoded: Uint8Array; readonly pending: PendingJobs }[] = [];
  /** A tick has no caller to tell, so it may add any number of jobs, and the next tick waits instead. */
  readonly #isBounded: boolean;
  #bytes = 0;
  /** The last error that a tick got for a full group. */
  #fullGroup: { readonly error: unknown; readonly isStillFull: () => boolean } | undefined;

  constructor(machines: Participants, queues: readonly string[], step: OutboxStep) {
    this.#step = step;
    this.#isBounded = step === "command" || !machines.hasLevel(JOB_LEVELS.shortages);
    this.#machines = machines;
    this.#queues = queues;
    this.#jobs = machines.participant(JOB_CARRIER);
  }

  get isRefused(): boolean {
    return this.isStillFull !== undefined && this.#step === "undoableTick";
  }

  get additions(): AddedJobs | undefined {
    if (this.#addsTo.length === 0) return undefined;
    return { addsTo: this.#addsTo, keepsIds: this.#keepsIds, addsFrom: ANY_QUEUE };
  }

  add(queue: string, data: unknown, options: object | undefined): void {
    if (!this.#queues.includes(queue))
      throw new TypeError(`addJob needs ${JSON.stringify(queue)} in the queues of the machine's definition`);
    if (this.#jobs === undefined)
      throw new ViewstampError("WrongMachine", "addJob needs the built-in viewstampJobs, in version 2 or later");
    if (this.passesQuota && isBacklogFull(this.#machines, this.#queues))
      throw new MachineError("BacklogFull", { maxBytes: MAX_BACKLOG_BYTES });
    const job: Record<string, unknown> = { ...options, queue, data };
    if (job["at"] instanceof Date && this.#machines.hasLevel(JOB_LEVELS.datesInAddJob)) job["at"] = job["at"].getTime();
    let encoded = encodeValue(job);
    const buffers = this.#machines.hasLevel(JOB_LEVELS.buffersInAddJob) ? markOf(data) : undefined;
    if (buffers !== undefined) encoded = encodeValue({ ...job, buffers });
    const isTooMuch = this.#added.length >= MAX_JOBS_PER_STEP || this.#bytes + encoded.length > MAX_JOB_BYTES_PER_STEP;
    if (isTooMuch && this.#isBounded)
      throw new MachineError("TooManyJobs", { max: MAX_JOBS_PER_STEP, maxBytes: MAX_JOB_BYTES_PER_STEP });
    const { operations } = this.#jobs;
    // The job is a copy, because the handler may go on to change its data.
    const parsed = operations.parse(decodeValue(encoded)) as AddInput;
    const isTried = this.#step === "undoableTick" || this.#step === "lastingTick";
    // Each job is checked alone, against the queue as the step found it, so a queue never fills halfway through a step.
    const pending = operations.pending(isTried);
    pending.add(parsed);
    if (this.#step === "undoableTick") this.#checkGroup(parsed);
    if (isTried) this.isStillFull ??= this.#shortageOf(parsed);
    if (this.isRefused) throw new Error("a queue is full, so this tick is undone, and runs again when there is room");
    this.#added.push({ encoded, pending });
    this.#bytes += encoded.length;
    if (!this.#addsTo.includes(queue)) this.#addsTo.push(queue);
    this.#keepsIds ||= job["id"] !== undefined;
  }

  failed(error: unknown): void {
    if (error === this.#fullGroup?.error) this.isStillFull ??= this.#fullGroup?.isStillFull;
  }

  /** A tick may catch the error of a full group and go on, so that one tenant does not hold up all the others. */
  #checkGroup(job: AddInput): void {
    if (job.group === undefined || this.#shortageOf({ ...job, group: undefined }) !== undefined) return;
    try {
      this.#jobs!.operations.pending().add(job);
    } catch (error) {
      this.#fullGroup = { error, isStillFull: this.#shortageOf(job)! };
      throw error;
    }
  }

  /** The result keeps neither the job's data nor this outbox in memory. */
  #shortageOf({ queue, id, group, debounce }: AddInput): (() => boolean) | undefined {
    const [machines, queues] = [this.#machines, this.#queues];
    const job = { queue, id, group, debounce };
    const isFull = (): boolean => isAtLimit(machines, job) || isBacklogOfTicksFull(machines, queues);
    return isFull() ? isFull : undefined;
  }

  insert(context: EntryContext, own: readonly Notice[]): readonly Notice[] {
    if (this.#added.length === 0) return own;
    const notices = [...own];
    this.#jobs?.step("", context, notices, (ctx) => {
      for (const { pending } of this.#added) pending.insert(ctx);
    });
    for (const { encoded } of this.#added) context.onEffect?.(encoded);
    return notices;
  }
}
