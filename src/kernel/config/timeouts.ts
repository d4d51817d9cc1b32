/**
 * The timeouts that the core derives from `suspectMs`, so that one option adapts a cluster to its network and disks.
 * @module
 */
import type { CoreOptions } from "../protocol/options.ts";

/** In multiples of `suspectMs`. */
const TIMEOUTS = {
  // Judging followers
  /** A healthy follower acknowledges within this time, however far away it is. Probing sooner only adds delay. */
  reprobe: 0.8,
  /** Each new connection gives a backup another `suspectMs` to acknowledge, so the total wait has its own limit. */
  stalledAcrossConnections: 2,
  /** Paces are compared once per interval, which spans the slowest acknowledgement that a member is allowed. */
  paceInterval: 2,

  // Returning to the view
  /** Requests wait during an admission, so the entries in flight to the learner must drain within this time. */
  admissionDrain: 0.5,
  /** A distant node or a slow disk may need this long for its promise and both phases of Paxos. */
  longestAdmission: 4,
  /** A node in a crash loop is readmitted at most this often, since each admission pauses requests. */
  longestAdmissionGap: 64,
  /** Admissions further apart than twice the longest gap are unrelated. */
  forgetAdmission: 128,
  /** A slow or stalled node must keep pace for ten intervals, so that low load is not mistaken for recovery. */
  probation: 20,
  /** Each readmission of a slow node slows writes for seconds, so a node that stays slow is kept out for minutes. */
  longestProbation: 640,
  /** A fault this long after a probation counts as a first fault. */
  forgetProbation: 1200,
  /** A learner repeats `join` at least this often, because the primary may have forgotten it. */
  longestJoinGap: 8,
  /** A refused `join` usually needs an operator. */
  refusedJoin: 10,

  // Proposing views
  /** After this much silence from the primary, every member has had its chance to propose. */
  orphanedValue: 4,
  /** The back-off of ballots resets after this long without a failure, because a view may last for weeks. */
  forgetFailedBallots: 10,
  /**
   * A new incarnation must stay up this long to get its vote back, unless it is admitted sooner. Otherwise two
   * processes with the same id would cause endless view changes.
   */
  renewalUptime: 4,
  /** An operator's change may have to wait for a shrink, and then for distant acceptors. */
  operatorChange: 4,
  /** After a slow query ends, its node has this long to learn of a view change, which then counts against the query. */
  blameQuery: 10,

  // Deploying an edit
  /** A stopping primary waits this long for a member to confirm its results, or to ask for the next chunk. */
  stalledHandOver: 8,
  /** The transfer of a large state to a member with other code may take minutes. */
  longestHandOver: 1200,

  // Catching up
  /** A learner asks again for a chunk after `suspectMs`. If it is silent for this long, it is probed again. */
  idleTransfer: 2,
  /** The timeout for a chunk backs off up to this limit, because repeated requests would clog a slow link. */
  longestChunkWait: 8,
  /** Each attempt to save or receive a snapshot may cost the whole state. */
  snapshotRetry: 10,
  /** The log is retained this long for a learner that makes no progress. Exceeds `longestChunkWait`. */
  retainLog: 10,
  /** A learner that is silent for this long has missed two `join` messages. */
  forgetLearner: 20,
  /** A partial transfer is worth keeping through an outage of the network. */
  resumeTransfer: 120,
  /** Each repair costs a transfer, so a node that keeps diverging is repaired at most this often. */
  longestRepairGap: 64,
  /** Repairs further apart than twice the longest gap are unrelated. */
  forgetRepairs: 128,
} as const;

export type Timing = Pick<CoreOptions, "suspectMs">;

/** In milliseconds. */
export function timeout({ suspectMs }: Timing, name: keyof typeof TIMEOUTS): number {
  return TIMEOUTS[name] * suspectMs;
}
