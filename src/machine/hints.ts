/**
 * Hints that a built-in command gives the primary before it is appended. Execution never consults them, so they may
 * change without a new machine version.
 * @module
 */

import type { Reserve } from "../protocol/access.ts";
import type { Claim, SetAside } from "../protocol/machine-memory.ts";
import type { SessionId } from "../protocol/session.ts";
import type { Command, CommandContext, Query, QueryContext } from "./definition.ts";

/** The functions receive input that no schema has checked yet. */
export interface Hints<State> {
  /** Whether the commit is not urgent, so that it can share a sync with the next command. */
  readonly canWait?: (state: State, input: unknown) => boolean;
  /** See `ReplicatedMachine.freeInSession`. */
  readonly freeInSession?: (state: State, input: unknown, session: SessionId) => number | undefined;
  /** For a batch: about how much memory it adds beyond that of its input. */
  readonly overhead?: (state: State, input: unknown) => number;
  /** The input is valid. */
  readonly claim?: (state: State, input: unknown, session: SessionId) => Claim | undefined;
  readonly setsAside?: (state: State, input: unknown) => SetAside | undefined;
  /** See `CallAccess.reserve`. */
  readonly reserve?: Reserve;
  /**
   * The command adds jobs to the queues in its `names`, or to those that the function returns. See `CallAccess.addsTo`.
   */
  readonly addsJobs?: true | ((input: unknown) => readonly string[] | undefined);
  /** See `CallAccess.keepsIds`. The input is valid. */
  readonly keepsIds?: (input: unknown) => boolean;
  /** For a query. See `CallAccess.reads`. The input is valid. */
  readonly reads?: (input: unknown) => readonly string[];
}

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
