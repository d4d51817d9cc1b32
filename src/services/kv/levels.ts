/** The feature level that introduces each feature of `kv`. See `FEATURE_LEVELS`. */
export const KV_LEVELS = {
  ttlInCompareAndSet: 5,
  statedLifetimes: 6,
  outagesByDate: 6,
  neverEarlyEverywhere: 7,
  fullPages: 7,
} as const;
