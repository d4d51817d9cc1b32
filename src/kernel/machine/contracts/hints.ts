/**
 * Defines `Hints`: what a built-in command can tell the primary about itself before it is appended, such as that it is
 * not urgent. Execution never depends on them, so they may change without a new machine version.
 * @module
 */

import type { CallAccess, Need, Reserve } from "../../protocol/access.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { Command, CommandContext, Query, QueryContext } from "../definitions/definition.ts";

/** The input is one that no schema has checked yet. */
export type Hint<State, Value> = (state: State, input: unknown, session: SessionId) => Value | undefined;

/** A service may extend this with optional hints for its own `QuotaPolicy`, which `QuotaSource.hint` evaluates. */
export interface Hints<State> {
  /** Whether the command is not urgent, so that it can share a sync with the next command. */
  readonly canWait?: Hint<State, boolean>;
  /** See `MachineMemory.freeInSession`. */
  readonly freeInSession?: Hint<State, number>;
  /** For a batch: about how much memory it adds beyond that of its input. */
  readonly overhead?: Hint<State, number>;
  /** See `CallAccess.reserve`. */
  readonly reserve?: Reserve;
  /** See `CallAccess.additions`. The input is valid, and `needs` are the rights that it needs. */
  readonly additions?: (input: unknown, needs: readonly Need[]) => CallAccess["additions"];
  /** For a query. See `CallAccess.reads`. The input is valid. */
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
