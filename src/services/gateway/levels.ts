/** The feature level that introduces each feature of the gateway. See `FEATURE_LEVELS`. */
export const GATEWAY_LEVELS = {
  httpGateway: 1,
  plainLeases: 2,
  answerBudget: 2,
  commit: 3,
} as const;
