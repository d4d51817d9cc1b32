/**
 * How a node divides its memory (docs/internals/memory.md). Every default that depends on the heap limit comes from
 * here.
 * @module
 */
import type { Reserve } from "./access.ts";

type Shares<Name extends string> = Readonly<Record<Name, number>>;

const WORK_UNDER_WAY = 1 / 16;

/**
 * The thresholds of a shortage of free quota for jobs. "Reserve" is `RESERVES.work`. The jobs machine reads the first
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

/** What jobs may add to the state by running (docs/internals/jobs.md#the-account). */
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

/**
 * The reserves above the quota, as parts of the quota. The three reserves of the locks overlap, so they cost only the
 * largest.
 */
export const RESERVES: Shares<Reserve | "droppable"> = {
  /** Steps, commits, messages and workers, without which a full cluster could not finish its jobs. */
  work: WORK_UNDER_WAY,
  /** `runOnce` claims and single flights. They outlive their callers, so they must leave memory for locks. */
  lockData: WORK_UNDER_WAY,
  /** Lock requests and leases. */
  lockRequests: 1 / 8,
  /** Records of locks that clients already hold. */
  heldLocks: 3 / 16,
  /** The newest finished jobs, so that results still reach their callers on a full cluster. */
  droppable: 1 / 32,
};

/** Parts of the container's memory. */
export const MEMORY_SHARES: Shares<"outsideState" | "log"> = {
  /** The state, if all of it lies outside the heap. */
  outsideState: 5 / 16,
  log: 1 / 16,
};

/** Parts of the heap limit. */
export const HEAP_SHARES: {
  readonly lasting: Shares<
    "state" | "reserves" | "log" | "connections" | "sessions" | "subscriptions" | "pendingCalls"
  >;
  readonly uncounted: number;
  readonly bursts: Shares<"handshakes" | "idleSockets" | "httpRequests" | "httpEvents">;
  readonly buffers: Shares<"retainedReplies" | "pendingBodies" | "unreadData" | "socketBuffers">;
} = {
  /** These add up to 0.85, and can all be full at once. */
  lasting: {
    state: 1 / 4,
    reserves: 1 / 16,
    log: 1 / 10,
    connections: 1 / 8,
    sessions: 1 / 8,
    subscriptions: 1 / 8,
    pendingCalls: 1 / 16,
  },
  /**
   * What a state of only very short keys or contended locks takes beyond `state` and `reserves`. The quota omits it,
   * because stores that fitted in earlier releases must still fit. At this size it needs the memory of the bursts, and
   * a third of one of the shares for connections, sessions and subscriptions.
   */
  uncounted: 3 / 16,
  /** These add up to 0.44. Any one fits beside the lasting shares; several need memory that those leave unused. */
  bursts: {
    handshakes: 1 / 8,
    /** Sockets before their upgrade, and idle HTTP connections. The listener derives this from `socketBuffers`. */
    idleSockets: 1 / 8,
    httpRequests: 1 / 8,
    httpEvents: 1 / 16,
  },
  /**
   * These add up to 0.47, and can be full beside all others: they lie outside the heap, and the heap limit is at most
   * half of the memory.
   */
  buffers: {
    retainedReplies: 1 / 16,
    pendingBodies: 5 / 32,
    unreadData: 1 / 8,
    socketBuffers: 1 / 8,
  },
};
