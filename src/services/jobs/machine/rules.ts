/**
 * How the versions of the machine differ. All run on the same tables and functions, which ask for a rule by its name
 * and never compare version numbers. A released version never changes; a recorded log in test/compat holds each to its
 * release.
 * @module
 */

export type JobsVersion = 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8;

export const NEWEST_VERSION: JobsVersion = 8;

/** The version that introduces each rule. */
const FIRST_VERSIONS = {
  /** Groups take turns within a priority. */
  rotatesGroups: 2,
  /** A job keeps its last failed attempts, and a queue counts them. */
  keepsFailedAttempts: 2,
  /** The attempts of an expired session are retried in isolation from each other. */
  isolatesLostAttempts: 2,
  /** Retention deletes at most one batch of jobs in a log entry. */
  deletesInBatches: 2,
  /** A worker leaves a part of a burst to the other woken workers. */
  sharesBursts: 2,
  /** A due slot is offered to one worker first, and not to all. */
  offersSlots: 2,
  /** A schedule records the id of its last job. */
  recordsLastJob: 2,
  /** The reply of `work` has the machine's version. */
  announcesVersion: 2,
  /** Finished jobs can give up their data to free quota. */
  dropsData: 2,
  /** The primary tells the machine when free quota is short. */
  heedsShortages: 3,
  /** The account counts a job as it is packed, and not as an object. */
  countsPackedJobs: 3,
  /**
   * The machine counts the jobs of the last minute, and `follow` finds those that retention has deleted (recent.ts).
   */
  remembersLastMinute: 3,
  /** A write to a worker replaces its current row, and workers are woken once, at the end of an entry. */
  wakesAtEnd: 4,
  /** The outcomes of the last minute may have results of any legal depth. */
  remembersDeepResults: 4,
  /** A limit on bytes takes the payloads of finished jobs. A failed job's row stays until its retention ends. */
  keepsFailedJobs: 4,
  /** An entry has a budget. Cancels and retries of children, and the freeing of journals, continue in ticks. */
  boundsEntries: 4,
  /** Children count against their parent's queue too, and a queue that is held back says so. */
  admitsChildren: 4,
  /** A forgotten step keeps its errors, and its success renews the attempts that they have used. */
  renewsAttempts: 4,
  /** A job has an idempotency key. */
  hasIdempotencyKeys: 4,
  /** The loss of a job's last attempt is reported to the next worker. */
  reportsLostAttempts: 4,
  /** A closing worker wakes a suspended job once for each length of its journal. */
  wakesAtClose: 4,
  /** A saga's error names its finished steps without an undo, and `retryAll` does not repeat them. */
  tracksStepsLeft: 5,
  /** An undo that ran after a placeholder leaves its call in doubt. Its worker is told where the job was suspended. */
  doubtsPlaceholders: 5,
  /** A cancelled job with undos left has the retention of failed jobs. */
  keepsUndosLeft: 5,
  /** A small result never fails a job at the quota, and an undo that is refused there has only a few tries. */
  endsSagasAtQuota: 5,
  /** A step whose error finds no room is marked as having thrown, so it does not count as finished. */
  marksLostErrors: 6,
  /** A forgotten step keeps the error that other calls followed, so that `job.version` can rehearse that failure. */
  keepsCaughtErrors: 6,
  /** A failed job stays whole, and a job's own id stays taken, until its retention ends. */
  keepsUntilExpiry: 6,
  /** `retry` and `retryAll` work at the quota, which has counted their jobs all along. */
  retriesAtQuota: 6,
  /** Each job that gives up its data is counted, and keeps its group. */
  countsEveryDrop: 6,
  /** `configure` changes only the states that its `retention` names. */
  mergesRetention: 6,
  /** New data of a debounce takes the place of a job in its backoff. */
  replacesInBackoff: 6,
  /** A schedule records the call that made it, and a slot that is due survives an edit and counts as waiting. */
  tracksSchedules: 6,
  /** The reply of `getSchedule` lacks the field `tracksSchedules`, which no client reads. */
  omitsTrackingFlag: 8,
  /** An `at` that is a date in seconds is refused. */
  refusesSeconds: 6,
  /** A queue has a retry policy, which applies where a job has none of its own. */
  hasRetryPolicy: 6,
  /** The machine tells a live query which jobs have changed. */
  reportsChanges: 6,
  /** `reschedule` also moves the next tries of a job's steps. */
  reschedulesSteps: 6,
  /** A queue counts its finished jobs. */
  countsFinished: 6,
  /** A new job is charged for all that it may have to keep, and the rows of `groupRate` count as backlog. */
  prepaysJobs: 7,
  /** A step can be a command of another machine, which runs in the entry that records it. */
  callsMachines: 7,
  /** A new step renews the attempts after a lost worker or a time limit. */
  renewsAfterCutOff: 7,
  /** A saga's fresh start replaces all its finished descendants, and not only its children. */
  replacesDescendants: 7,
  /** A cancel in several batches leaves alone the jobs that enter the state meanwhile. */
  notesEntries: 7,
  /** A child has its parent's group by default, and does not count towards `groupMaxWaiting`. */
  groupsChildren: 7,
  /** The limit on attempts is fixed when an attempt begins. */
  fixesAttempts: 7,
  /** A job can have tags. */
  hasTags: 7,
  /** `get` and `list` say whether a failed job holds its key, and which wait of a suspended job ends first. */
  explainsWaits: 7,
  /** A queue can name another one, in which each end of a job adds a job. */
  addsEndJobs: 7,
  /** A retry that a handler asks for without a delay gets one. */
  delaysRetries: 7,
  /** `watch` shows a deleted job whose outcome is known, and the outcomes of the last minute keep more for that. */
  remembersJobs: 7,
  /** An edit of a schedule can demand that the schedule has not changed. */
  checksEdits: 7,
  /** A job may hold `MAX_JOB_BYTES`, and its unread messages need not fit into its row. */
  holdsLargeValues: 7,
  /** A job with steps fails if its result cannot be stored, so that a retry can finish it. */
  failsWithoutResult: 7,
  /** Whatever frees quota wakes the queues that it has held back. */
  wakesWhenFreed: 8,
  /** A job that a cancel has yet to reach is cancelled when it would start. */
  cancelsBeforeStart: 8,
  /** The reply of `work` says which returned attempts have not made their jobs done. */
  namesOvertakenOutcomes: 8,
  /** `get` and `list` name the ancestor that may be waiting for a job in the slot which that job needs. */
  explainsCycles: 8,
  /** A job's turn for large steps passes to its descendants while it waits for them. */
  leadsFamilies: 8,
  /** A streamed value may be as large as a step's result. */
  streamsLargeValues: 8,
  /** For a worker from level 6 on, an undo that a deploy has added to a finished step runs at that step's place. */
  undoesByStep: 8,
  /** The stored error of a job with too many records links to workflows.md, and not to the removed job-versions.md. */
  linksWorkflows: 8,
} as const;

export type JobsRules = { readonly version: JobsVersion } & Readonly<Record<keyof typeof FIRST_VERSIONS, boolean>>;

export function rulesOf(version: JobsVersion): JobsRules {
  const rules = Object.entries(FIRST_VERSIONS).map(([rule, first]) => [rule, version >= first]);
  return { version, ...Object.fromEntries(rules) };
}
