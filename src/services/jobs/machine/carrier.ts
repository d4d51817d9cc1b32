/**
 * What the jobs machine offers to commits, `job.call` and `ctx.addJob`. `operations.ts` implements it.
 * @module
 */

import type { Carrier } from "../../../kernel/machine/contracts/participants.ts";
import type { CommandContext } from "../../../kernel/machine/definitions/definition.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";

/** Jobs that are validated one by one, and inserted together. */
export interface PendingJobs {
  /** Changes nothing. @throws {MachineError} */
  add(job: unknown): void;
  /** Cannot fail. */
  insert(ctx: CommandContext): readonly unknown[];
}

/** The step of a `job.call`. The methods return the journal's page for the worker. */
export interface PendingCall {
  /** Returns a page only if the command must not run. @throws {MachineError} */
  admit(ctx: CommandContext): unknown;
  /** Changes nothing. */
  fits(value: unknown): boolean;
  /** Cannot fail. */
  record(result: { readonly value: unknown } | undefined, ctx: CommandContext): unknown;
}

export interface JobOperations {
  /** The job as the schema of `add` returns it. @throws {ViewstampError} `InvalidInput` */
  parse(job: unknown): unknown;
  /** With `passesLimits`, the jobs are accepted although a queue is full, or there are too many queues. */
  pending(passesLimits?: boolean): PendingJobs;
  /** Changes nothing, and returns the function that finishes the job, which cannot fail. @throws {MachineError} */
  completion(session: SessionId, outcome: unknown): (ctx: CommandContext) => void;
  /** `undefined` before version 7. */
  call(session: SessionId, step: unknown): PendingCall | undefined;
  /** The size of a queue's unfinished jobs, which is the same on every replica. */
  backlogBytes(queue: string): number;
  /**
   * The backlog from which a machine's ticks wait; `undefined` in a version that is not told when free quota is
   * short.
   */
  maxBacklogBytes(): number | undefined;
}

export const JOB_CARRIER: Carrier<JobOperations> = { machine: "viewstampJobs", command: "add" };
