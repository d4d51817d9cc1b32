/**
 * Lets one log entry change several built-in machines atomically, for example to write a key and release a lock
 * (docs/internals/lock-protocol.md#commits-across-machines). Each of these machines offers *operations* on its state.
 * One service executes the entry by calling them.
 * @module
 */

import type { EntryContext, Notice } from "../../protocol/machine.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { Command, CommandContext } from "../definitions/definition.ts";

/**
 * Names a machine, and the command whose handler has the operations attached. A user's machine that extends a built-in
 * machine takes part only if it still uses that handler, so a replaced handler is never bypassed.
 */
export interface Carrier<Operations> {
  readonly machine: string;
  readonly command: string;
  /** Only for the type checker. */
  readonly operations?: Operations;
}

/** Attaches `operations` to a command. It takes the machine's state, and returns the operations on that state. */
export function withOperations<State, Input, Output, Parsed>(
  command: Command<State, Input, Output, Parsed>,
  operations: (state: State) => object,
): Command<State, Input, Output, Parsed> {
  const run = (state: State, input: Parsed, ctx: CommandContext): Output => command(state, input, ctx);
  return Object.freeze(Object.assign(run, command, { operations }));
}

/** A running machine that takes part in an entry. The object is valid only during that entry. */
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
