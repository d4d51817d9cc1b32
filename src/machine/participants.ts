/**
 * How the built-in machines take part in a log entry that changes several machines
 * (docs/internals/lock-protocol.md#commits-across-machines).
 * @module
 */

import type { EntryContext, Notice } from "../protocol/machine.ts";
import type { Feature } from "../protocol/machine-versions.ts";
import type { SessionId } from "../protocol/session.ts";
import type { Command, CommandContext } from "./definition.ts";

/** A lock as its holder knows it. */
export interface Holding {
  readonly name: string;
  readonly session: SessionId;
  readonly token: bigint;
  /** Whether the commit ends the grant. */
  readonly release: boolean;
}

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

/** What each machine offers, bound to its state. */
export interface Operations {
  readonly locks: {
    isHeld(holding: Holding): boolean;
    release(holdings: readonly Holding[], ctx: CommandContext): void;
  };
  readonly kv: {
    /** Changes nothing unless it returns `true`. @throws {MachineError} */
    transact(transaction: unknown, ctx: CommandContext): boolean;
  };
  readonly viewstampJobs: {
    /** The job as the schema of `add` returns it. @throws {ViewstampError} `InvalidInput` */
    parse(job: unknown): unknown;
    pending(): PendingJobs;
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
  };
}

/**
 * The command whose handler carries each machine's operations. So a user's extension takes part if it has kept that
 * handler, and a commit never goes around a handler that the user has replaced.
 */
export const CARRIERS: Readonly<Record<keyof Operations, string>> = {
  locks: "release",
  kv: "transact",
  viewstampJobs: "add",
};

export function withOperations<State, Input, Output, Parsed>(
  command: Command<State, Input, Output, Parsed>,
  operations: (state: State) => Operations[keyof Operations],
): Command<State, Input, Output, Parsed> {
  const run = (state: State, input: Parsed, ctx: CommandContext): Output => command(state, input, ctx);
  return Object.freeze(Object.assign(run, command, { operations }));
}

/** A running machine that takes part. It is valid for one log entry. */
export interface Participant<Name extends keyof Operations> {
  readonly operations: Operations[Name];
  /** Runs `change` as a step of this machine, and appends its notices to `notices`. */
  step<Result>(
    session: SessionId,
    context: EntryContext,
    notices: Notice[],
    change: (ctx: CommandContext) => Result,
  ): Result;
}

export interface Participants {
  hasFeature(feature: Feature): boolean;
  participant<Name extends keyof Operations>(name: Name): Participant<Name> | undefined;
}
