/**
 * A queue's limits and the actions on all jobs of a state, for the client, the CLI, the dashboard and OpenAPI.
 * @module
 */
import type { HeldBy, QueueLimits } from "./calls.ts";

export type LimitKind = "count" | "rate" | "retention" | "number" | "fraction" | "switch" | "queue";
type Limit = readonly [kind: LimitKind, label: string, help: string];

const LIMITS: Readonly<Record<keyof QueueLimits, Limit>> = {
  concurrency: ["count", "Concurrency", "the most attempts at once"],
  groupConcurrency: ["count", "Group concurrency", "the most attempts of one group at once"],
  rate: ["rate", "Rate", "at most N attempts in MS"],
  retention: ["retention", "Retention", 'such as {"done":{"count":100,"ms":60000}}'],
  maxWaiting: ["count", "Max waiting", "refuse add while N jobs wait"],
  groupRate: ["rate", "Group rate", "at most N attempts of one group in MS"],
  groupMaxWaiting: ["count", "Group max waiting", "refuse add while N jobs of the group wait"],
  attempts: ["number", "Attempts", "a job fails after N attempts"],
  backoffMs: ["number", "Backoff: ms", "the first delay between attempts, in ms"],
  maxBackoffMs: ["number", "Max backoff: ms", "the longest delay between attempts, in ms"],
  jitter: ["fraction", "Jitter", "shorten each delay by up to this fraction"],
  failedHoldsKey: ["switch", "Failed job holds its key", "whether a failed job blocks its key"],
  onEnd: ["queue", "On end: queue", "add a job to this queue whenever a job ends"],
};

export const QUEUE_LIMITS = Object.entries(LIMITS) as readonly [name: keyof QueueLimits, Limit][];

/** What each `heldBy` of a waiting job means. */
export const OBSTACLES: Readonly<Record<Extract<HeldBy, string>, string>> = {
  paused: "its queue is paused",
  groupPaused: "its group is paused",
  noWorker: "no worker can run it",
  rate: "its queue is at its rate",
  groupRate: "its group is at its rate",
  concurrency: "its queue is at its concurrency",
  groupConcurrency: "its group is at its concurrency",
  memory: "held back for lack of room",
};

/** What to do about a step that awaits a child with a `heldByAncestor`. */
export function cycleAdviceFor(heldBy: HeldBy | undefined): string {
  return `await the child outside the step, or give it another queue${heldBy === "groupConcurrency" ? " or group: null" : ""}`;
}

/** The states that each action takes. Released schemas derive from these, so a change needs a new machine version. */
export const BULK_STATES = {
  retryAll: ["failed", "cancelled"],
  cancelAll: ["waiting", "delayed", "blocked", "running"],
  prune: ["done", "failed", "cancelled"],
} as const;
