/**
 * Lets one log entry change several built-in machines atomically, for example to write a key and release a lock
 * (docs/internals/lock-protocol.md#commits-across-machines). Each machine that takes part offers its *operations*,
 * which the service that executes the entry calls.
 * @module
 */

import type { EntryContext, Notice } from "../../protocol/machine.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { Command, CommandContext } from "../definitions/definition.ts";

/**
 * Names a machine and the command whose handler carries its operations. So a user's extension takes part if it has kept
 * that handler, and no entry goes around a handler that the user has replaced.
 */
export interface Carrier<Operations> {
  readonly machine: string;
  readonly command: string;
  /** Only for the type checker. */
  readonly operations?: Operations;
}

/** `operations` gives what the machine offers, bound to its state. */
export function withOperations<State, Input, Output, Parsed>(
  command: Command<State, Input, Output, Parsed>,
  operations: (state: State) => object,
): Command<State, Input, Output, Parsed> {
  const run = (state: State, input: Parsed, ctx: CommandContext): Output => command(state, input, ctx);
  return Object.freeze(Object.assign(run, command, { operations }));
}

/** A running machine that takes part. It is valid for one log entry. */
export interface Participant<Operations> {
  readonly operations: Operations;
  /** Runs `change` as a step of this machine, and appends its notices to `notices`. */
  step<Result>(
    session: SessionId,
    context: EntryContext,
    notices: Notice[],
    change: (ctx: CommandContext) => Result,
  ): Result;
}

export interface Participants {
  hasLevel(featureLevel: number): boolean;
  participant<Operations>(carrier: Carrier<Operations>): Participant<Operations> | undefined;
}
