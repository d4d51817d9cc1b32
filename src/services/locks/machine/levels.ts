/** The feature level that introduces each feature of `locks`. See `FEATURE_LEVELS`. */
export const LOCK_LEVELS = {
  consecutiveTokens: 5,
  stealByToken: 6,
  outagesOfResults: 7,
  endOfDelay: 7,
  hurriedSteals: 8,
} as const;
