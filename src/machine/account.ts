/**
 * A machine's running count of its memory. The quota uses it instead of measuring what `snapshot` yields.
 * @module
 */
import type { Counted, Shortage } from "../protocol/machine-memory.ts";
import type { SessionId } from "../protocol/session.ts";
import type { StepContext } from "./definition.ts";

/** All figures are upper estimates. The primary reads them after every entry, so only `parts` may take a loop. */
export interface Account<State> {
  /** False for a state that a borrowing machine has built itself. Such a state is measured. */
  readonly covers?: (state: State) => boolean;
  /** The whole state, with its indexes and what `drop` can free. */
  readonly bytes: (state: State) => number;
  /** How `bytes` divides. Execution depends on `droppableBytes`, so a change to it needs a new machine version. */
  readonly count?: (state: State) => Partial<Omit<Counted, "bytes">>;
  /** One queue's part of `wholeBacklogOf`. */
  readonly backlogOf?: (state: State, queue: string) => number;
  /** One queue's part of `idBytes`, without `failedBytes`. */
  readonly idBytesOf?: (state: State, queue: string) => number;
  readonly parts?: (state: State) => Iterable<readonly [queue: string, bytes: number, isHeldBack: boolean]>;
  /**
   * Frees one batch, and stops when `droppableBytes` is at most `keepBytes`. Every replica runs it at the same entry.
   */
  readonly drop?: (state: State, keepBytes: number, ctx: StepContext) => void;
  /** Whether the session is running an undo. See `Claim`. */
  readonly runsUndo?: (state: State, session: SessionId) => boolean;
  /**
   * A machine that counts `work` is told when free quota is short. Every replica runs `setShortage` at the same entry.
   */
  readonly setShortage?: (state: State, shortage: Shortage | undefined, ctx: StepContext) => void;
  /** The same for a machine that counts `work.running`. */
  readonly limitRunning?: (state: State, maxBytes: number, ctx: StepContext) => void;
}

type Snapshot<State> = (state: State) => Iterator<unknown>;

/** The account travels with the `snapshot` function, so a machine that borrows one gets both. */
export function withAccount<State>(snapshot: Snapshot<State>, account: Account<NoInfer<State>>): Snapshot<State> {
  return Object.assign((state: State) => snapshot(state), { account });
}
