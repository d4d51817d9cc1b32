/**
 * The parts of the quota that jobs have (docs/internals/resources.md).
 * @module
 */
import type { Reserve } from "../../../../kernel/protocol/access.ts";

/** Steps, commits, messages and workers, without which a full cluster could not finish its jobs. */
export const WORK_RESERVE: Reserve = { name: "the jobs' reserve", share: 1 / 16 };

/** The newest finished jobs keep this part of the quota, so that results still reach their callers on a full cluster. */
export const DROPPABLE_SHARE: number = 1 / 32;

/**
 * The thresholds of a shortage of free quota for jobs. "Reserve" is `WORK_RESERVE`. The jobs machine reads the first
 * four in execution, so a change to those needs a new version of it. Only the primary reads the others.
 */
export const SHORTAGE = {
  /**
   * A backlog may take this many times the free quota that it leaves for its handlers. So may the ids of finished jobs.
   */
  backlogPerFree: 3,
  /** A queue that is held back runs fresh jobs singly up to this backlog, at which other queues still take jobs. */
  backlogPerFreeRunningSingly: 4,
  /** Within this part of its share of the reserve, a queue is not held back and takes any single child. */
  unhinderedShare: 0.5,
  /** A change of less than this part of a reserve is not worth an entry, so the logged figures lag by as much. */
  slack: 0.25,
  /**
   * The part of the reserve that first records leave to begun jobs. The rest lets jobs begin while keys fill the quota.
   */
  keptForBegunJobs: 0.5,
  /** After this long, one first record passes without free quota. */
  firstRecordWaitMs: 5000,
} as const;

/** What jobs may add to the state by running. A job that starts is unpacked, and then counts for more. */
export const RUNNING = {
  /** Their part of the quota that would be free without them. The rest is for other writes, such as their handlers'. */
  share: 0.6,
  /** Above that limit the queues share this part of it for begun jobs, and as much for fresh ones. */
  sharedAbove: 0.125,
  /** A change of less than this part of the limit is not worth an entry. */
  slack: 0.125,
  /** About the most that one job adds. */
  maxJobBytes: 4000,
} as const;
