/**
 * Defines `Hints`: what a built-in command or query tells a node before it is executed, for example that it is not
 * urgent. Execution never depends on hints, so they may change without a new machine version.
 * @module
 */

import type { CallAccess, Need, Reserve } from "../../protocol/access.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { Command, CommandContext, Query, QueryContext } from "../definitions/definition.ts";

/** `input` is not yet validated. */
export type Hint<State, Value> = (state: State, input: unknown, session: SessionId) => Value | undefined;

/** A service may extend this with optional hints for its own `QuotaPolicy`, which `QuotaSource.hint` evaluates. */
export interface Hints<State> {
  /** True if the command is not urgent, so that it can wait and share a disk sync with the next command. */
  readonly canWait?: Hint<State, boolean>;
  /** See `MachineMemory.freeInSession`. */
  readonly freeInSession?: Hint<State, number>;
  /** For a batch command: an estimate of the bytes that it adds to the state, beyond the size of its input. */
  readonly overhead?: Hint<State, number>;
  /** See `CallAccess.reserve`. */
  readonly reserve?: Reserve;
  /** See `CallAccess.additions`. `input` is already validated, and `needs` are the rights that the call requires. */
  readonly additions?: (input: unknown, needs: readonly Need[]) => CallAccess["additions"];
  /** Only for queries; see `CallAccess.reads`. `input` is already validated. */
  readonly reads?: (input: unknown) => readonly string[];
}

export type PickHint<Value> = (hints: Hints<object>) => Hint<object, Value> | undefined;

export function withHints<State, Input, Output, Parsed>(
  command: Command<State, Input, Output, Parsed>,
  hints: Hints<State>,
): Command<State, Input, Output, Parsed> {
  const run = (state: State, input: Parsed, ctx: CommandContext): Output => command(state, input, ctx);
  return Object.freeze(Object.assign(run, command, hints));
}

export function withReads<State, Input, Output, Parsed>(
  query: Query<State, Input, Output, Parsed>,
  reads: (input: Parsed) => readonly string[],
): Query<State, Input, Output, Parsed> {
  const run = (state: State, input: Parsed, ctx: QueryContext): Output => query(state, input, ctx);
  return Object.freeze(Object.assign(run, query, { reads }));
}
