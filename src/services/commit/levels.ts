/** The feature level that introduces each feature of commits. See `FEATURE_LEVELS`. */
export const COMMIT_LEVELS = {
  commit: 3,
  backoffInCommit: 6,
  tagsInCommit: 7,
  jobCalls: 7,
} as const;
