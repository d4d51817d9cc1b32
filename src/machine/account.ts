/**
 * A machine's running count of its memory. The quota uses it instead of measuring what `snapshot` yields.
 * @module
 */
import type { Shortage, Work } from "../protocol/machine-memory.ts";
import type { StepContext } from "./definition.ts";

/** All figures are upper estimates. The primary reads them after every entry, so only `parts` may take a loop. */
export interface Account<State> {
  /** False for a state that a borrowing machine has built itself. Such a state is measured. */
  readonly covers?: (state: State) => boolean;
  /** See `Counted.valueBytes`. */
  readonly valueBytes?: (state: State) => number;
  /** The whole state, with its indexes. */
  readonly bytes: (state: State) => number;
  /** The part of `bytes` that lies outside the heap, and so has the larger budget. */
  readonly outsideBytes?: (state: State) => number;
  /** The part of `droppableBytes` that is also in `outsideBytes`. */
  readonly droppableOutsideBytes?: (state: State) => number;
  /** The part of `bytes` that finished jobs keep after `drop`, so that their ids stay taken. */
  readonly idBytes?: (state: State) => number;
  /** See `Counted.failedBytes`. */
  readonly failedBytes?: (state: State, queue?: string) => number;
  /** The part of `bytes` that counts towards the locks' reserve. */
  readonly lockBytes?: (state: State) => number;
  /** See `Counted.workerBytes`. */
  readonly workerBytes?: (state: State) => number;
  readonly followBytes?: (state: State) => number;
  /** The unfinished jobs of one queue, or of all. */
  readonly backlogBytes?: (state: State, queue?: string) => number;
  readonly parts?: (state: State) => Iterable<readonly [queue: string, bytes: number, isHeldBack: boolean]>;
  /** The part of `bytes` that `drop` can free. Execution depends on it, so a change needs a new machine version. */
  readonly droppableBytes?: (state: State) => number;
  /** Frees one batch, and stops when `droppableBytes` is at most `keepBytes`. Every replica runs it at the same entry. */
  readonly drop?: (state: State, keepBytes: number, ctx: StepContext) => void;
  /** A machine with these two is told when room is short. Every replica runs `setShortage` at the same entry. */
  readonly work?: (state: State) => Work;
  readonly setShortage?: (state: State, shortage: Shortage | undefined, ctx: StepContext) => void;
}

type Snapshot<State> = (state: State) => Iterator<unknown>;

/** The account travels with the `snapshot` function, so a machine that borrows one gets both. */
export function withAccount<State>(snapshot: Snapshot<State>, account: Account<NoInfer<State>>): Snapshot<State> {
  return Object.assign((state: State) => snapshot(state), { account });
}
