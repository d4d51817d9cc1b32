/**
 * A queue's limits and the actions on all jobs of a state, for the client, the CLI, the dashboard and OpenAPI.
 * @module
 */
import type { QueueLimits } from "./calls.ts";

export type LimitKind = "count" | "rate" | "retention";
type Limit = readonly [kind: LimitKind, label: string, help: string];

const LIMITS: Readonly<Record<keyof QueueLimits, Limit>> = {
  concurrency: ["count", "Concurrency", "the most attempts at once"],
  groupConcurrency: ["count", "Group concurrency", "the most attempts of one group at once"],
  rate: ["rate", "Rate", "at most N attempts in MS"],
  retention: ["retention", "Retention", 'such as {"done":{"count":100,"ms":60000}}'],
  maxWaiting: ["count", "Max waiting", "refuse add while N jobs wait"],
};

export const QUEUE_LIMITS = Object.entries(LIMITS) as readonly [name: keyof QueueLimits, Limit][];

/** The states that each action takes. Released schemas derive from these, so a change needs a new machine version. */
export const BULK_STATES = {
  retryAll: ["failed", "cancelled"],
  cancelAll: ["waiting", "delayed", "blocked", "running"],
  prune: ["done", "failed", "cancelled"],
} as const;
