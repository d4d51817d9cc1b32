// A third of the runs use machines whose constants of these names are lowered. A few calls then fill a table, split a
// leaf, or leave work for the next tick, which otherwise takes thousands.

export const SMALL_LIMITS = {
  MAX_BATCH: 6,
  SLICE_BYTES: 300,
  PAGE_BYTES: 400,

  // jobs
  MAX_QUEUES: 2,
  MAX_SCHEDULES: 1,
  MAX_WORKERS_PER_SESSION: 3,
  MAX_FOLLOWERS_PER_JOB: 1,
  MAX_STEPS: 2,
  MAX_MESSAGES: 3,
  MAX_RECORDS: 24,
  MAX_JOURNAL_BYTES: 1500,
  MAX_TIMELINE_BYTES: 500,
  MAX_GENERATIONS: 3,
  MAX_CROWDED_RUNS: 2,
  MAX_RUNNING_WHEN_FULL: 3,
  MAX_SEARCHED_JOBS: 4,
  MAX_MATCHED_JOBS: 2,
  SETTLED_PER_ENTRY: 1,
  MAX_CHANGED_GROUPS: 1,
  KEPT_CHANGES: 8,
  MAX_RECENT_OUTCOME_BYTES: 2000,
  ENTRY_BUDGET: 6,
  SHORT_JOURNAL: 2,
  FAN_OUT: 2,
  PROMPT_CHILDREN: 1,
  RETAINED_JOBS: 12,
  RETAINED_BYTES: 3000,
  IDS_PER_SLICE: 3,
  PAGE_IDS: 4,
  CACHED_JOBS: 4,
  FULL: 8,
  SMALLEST: 2,
  PAGE_BITS: 3,

  // kv
  MAX_DELETES: 1,
  MAX_GET_MANY_BYTES: 500,
  MAX_HIDDEN: 1,
  MAX_LIST_BYTES: 400,
  MAX_HISTORY_CHANGES: 8,
  BLOCK_CHANGES: 4,
  MAX_PINS: 2,
  MAX_PINNED_BYTES: 800,
  PACKED_ENTRIES: 2,

  // locks
  MAX_REQUESTS_PER_SESSION: 10,
  MAX_QUEUED_STEALS: 2,
  MAX_DUE_PER_TICK: 1,
  MAX_CLAIMS: 1,
  MAX_FLIGHTS: 3,
  MAX_CALLERS_PER_FLIGHT: 3,
  MIN_SHARED_LENGTH: 2,
  REQUESTS_PER_PART: 2,

  // the gateway
  MAX_WAITERS: 2,
  MAX_EXPIRIES_PER_TICK: 2,
};

export const buildFor = (build, seed: number) => (seed % 3 === 2 ? build.small : build);
