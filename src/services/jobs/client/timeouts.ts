/**
 * How long a worker waits for a handler (docs/internals/jobs.md#the-journal).
 * @module
 */
export const TIMEOUTS = {
  /** For steps that the handler no longer awaits, and for whatever else it may be busy with. */
  stragglerMs: 300_000,
  /** For the handler to ask for the next record of a replay. After that, the handler is taken to have changed. */
  gapMs: 500,
  /** The same if giving up could change the winner of a race, or would fail an undo. */
  longGapMs: 30_000,
  /** For a handler to end after its attempt and its last step have, before its open waits reject. */
  windDownMs: 1000,
  /** The least idle time before a run suspends, if the previous run was suspended too soon. */
  minIdleMs: 10_000,
  /** The same while other jobs need the concurrency slot. */
  minIdleInBacklogMs: 100,
  /** For free quota for the jobs that a handler leaves behind, before the job runs again. */
  quotaWaitMs: 300_000,
  /** For the same other job to end, before a large value no longer waits for its turn. */
  turnWaitMs: 3_600_000,
  /** The most for the children of a job whose replay would take longer. */
  lingerMs: 250,
  /** For a child that a step awaits, before the worker asks whether it can start. The time doubles up to the second. */
  cycleCheckMs: 5000,
  maxCycleCheckMs: 60_000,
} as const;
