/**
 * What the jobs machine and the primary tell each other about memory (docs/internals/resources.md).
 * @module
 */
import type { Account } from "../../../../kernel/machine/contracts/account.ts";
import type { Hint, Hints } from "../../../../kernel/machine/contracts/hints.ts";
import type { CallAccess } from "../../../../kernel/protocol/access.ts";
import type { MemoryUse } from "../../../../kernel/protocol/machine-memory.ts";
import type { SessionId } from "../../../../kernel/protocol/session.ts";

export interface JobFigures {
  /** The part of `bytes` that unfinished jobs take. */
  readonly backlogBytes: number;
  /** What a tick about the quota can free. Execution depends on it, so a change to it needs a new machine version. */
  readonly droppableBytes: number;
  /** The part of `droppableBytes` that lies outside the heap. */
  readonly droppableOutsideBytes: number;
  /** The part of `bytes` that finished jobs keep: their ids, and failed jobs as a whole. */
  readonly idBytes: number;
  /**
   * The part of `idBytes` that is kept only because the jobs have failed. Any new job may add to it, so it counts as
   * backlog.
   */
  readonly failedBytes: number;
  /** The part of `bytes` that the rows of `groupRate` take. Any new job may add to it too. */
  readonly rateBytes: number;
  /** About what workers with their queues take, and what waits for results take. */
  readonly workerBytes: number;
  readonly followBytes: number;
  /** `undefined` while no machine can act on a shortage. */
  readonly work: Work | undefined;
}

export interface JobsAccount<State> extends Account<State> {
  readonly figures: (state: State) => JobFigures;
  /** Unlike the other figures, this takes a loop. */
  readonly queues: (state: State, machine: string) => MemoryUse[];
  /** One queue's part of `wholeBacklogOf`. */
  readonly backlogOf: (state: State, queue: string) => number;
  /** One queue's part of `idBytes`, without `failedBytes`. */
  readonly idBytesOf: (state: State, queue: string) => number;
  /** Whether the session is running an undo. See `Claim`. */
  readonly runsUndo: (state: State, session: SessionId) => boolean;
}

export interface JobHints<State> extends Hints<State> {
  /** The input is valid. */
  readonly claim?: Hint<State, Claim>;
  readonly setsAside?: Hint<State, SetAside>;
}

/** The `additions` of a call that may add jobs. */
export interface AddedJobs {
  /** The queues whose backlog the call lengthens. Such a call is refused before the quota is reached. */
  readonly addsTo?: readonly string[] | undefined;
  /**
   * Set if a handler may need the call to finish its job. For a commit it is that job's queue, and `addsTo` has one
   * item for each new job. For a command of a user's machine it is `ANY_QUEUE`.
   */
  readonly addsFrom?: string | undefined;
  /** Whether one of those jobs has a caller's id, which stays taken after the job has finished. */
  readonly keepsIds?: boolean | undefined;
}

/** No queue has this name. */
export const ANY_QUEUE = "";

export function addedJobsOf({ additions = {} }: CallAccess): AddedJobs {
  return additions;
}

/** What counts against new jobs. */
export function wholeBacklogOf(figures: Pick<JobFigures, "backlogBytes" | "failedBytes" | "rateBytes">): number {
  return figures.backlogBytes + figures.failedBytes + figures.rateBytes;
}

/** The figures of a machine that runs jobs. */
export interface Work {
  readonly unfinishedJobs: number;
  /** What unfinished and failed jobs have stored since they began: their steps and children. */
  readonly begunBytes: number;
  /** From version 8: the large steps of the jobs that wait for their children, or for a worker. */
  readonly familyBytes?: number;
  /** The last one that was executed. */
  readonly shortage: Shortage | undefined;
  /** About what jobs add while they run, and the last limit on that. `undefined` if the machine takes no limit. */
  readonly running?: { readonly bytes: number; readonly maxBytes: number | undefined } | undefined;
}

/**
 * What a command would store, where that depends on the state: a `worker` or queue, or a `follow`, despite declaring no
 * growth, the `firstRecord` of a job, or a `record` of a job that has begun. Any other small command of a
 * session that is running an `undo` is taken for a part of that.
 */
export type Claim = "worker" | "follow" | "firstRecord" | "record" | "undo";

/** Room that a command would hold although it stores nothing: for the jobs of `onEnd`, or for a large value. */
export interface SetAside {
  readonly queue: string;
  readonly bytes: number;
  /** Only for a retry: what the same queues will free by themselves. If that is little, waiting gains nothing. */
  readonly underWayBytes?: number;
  /** Only for a large value: whether it is the `data` of a new job, or part of `work` that is under way. */
  readonly value?: "data" | "work";
  /** Only for a large value of a running job. */
  readonly turn?: Turn;
}

/** Where a running job stands among those that hold large steps (`turns.ts`). */
export interface Turn {
  /** Digits that stand for the job which goes first, unless that is this one. */
  readonly ahead: string | undefined;
  /** Whether the value is a step's, and so stays until its job ends. */
  readonly isStep: boolean;
  /** The most that any job can need. */
  readonly maxJobBytes: number;
  /** Whether the job should give up its steps if it fails, because the others need their quota. */
  readonly mayGiveWay: boolean;
}

/** The body of a tick about memory. A `shortage` of `null` ends the shortage. */
export type QuotaTick =
  { readonly keepBytes: number } | { readonly shortage: Shortage | null } | { readonly maxRunningBytes: number };

/**
 * What the primary logs while free quota is short (docs/internals/resources.md). The figures are bytes as jobs count them.
 */
export interface Shortage {
  /** What is left below the quota. */
  readonly freeBytes: number;
  /** The size of the reserve for begun jobs. */
  readonly reserveBytes: number;
  /** The most that begun jobs may have stored, with their reserve. */
  readonly maxBegunBytes: number;
}
