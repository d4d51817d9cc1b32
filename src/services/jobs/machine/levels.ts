/** The feature levels of the jobs' rules that lie outside their own machine. See `FEATURE_LEVELS`. */
export const JOB_LEVELS = {
  shortages: 4,
  datesInAddJob: 4,
  buffersInAddJob: 8,
} as const;

/** The version of the jobs machine in the release of `ROLLBACK_FLOOR`. */
export const JOBS_FLOOR = 8;
