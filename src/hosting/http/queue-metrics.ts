/**
 * The metrics by queue. They are not gauges of the machine, because a queue's name needs the right to read that queue.
 * @module
 */
import type { QueueInfo } from "../../services/jobs/machine/calls.ts";
import { BULK_STATES } from "../../services/jobs/machine/controls.ts";
import { JOB_STATES } from "../../services/jobs/machine/limits.ts";
import type { Family, Sample } from "./prometheus.ts";

const MAX_LABELLED_QUEUES = 100;

interface Metric {
  readonly name: string;
  readonly help: string;
  readonly labels?: Sample["labels"];
  /** `undefined` if the running version of the machine does not report it. */
  readonly read: (queue: QueueInfo) => number | undefined;
  /** Combines the queues without a label. A counter has no such series, since it would fall when a queue leaves it. */
  readonly combine?: (a: number, b: number) => number;
}

const sum = (a: number, b: number): number => a + b;
const seconds = (ms: number | undefined): number | undefined => ms && Math.floor(ms / 1000);

const METRICS: readonly Metric[] = [
  ...JOB_STATES.map(
    (state): Metric => ({
      name: "jobs",
      help: "Jobs by state. Finished jobs count while they are retained.",
      labels: { state },
      read: ({ counts }) => counts[state],
      combine: sum,
    }),
  ),
  { name: "workers", help: "The workers of a queue.", read: ({ workers }) => workers, combine: sum },
  { name: "paused", help: "1 while a queue is paused.", read: ({ isPaused }) => (isPaused ? 1 : 0), combine: sum },
  {
    name: "oldest_due_seconds",
    help: "For how long the oldest waiting job or unfired slot has been due; 0 while paused.",
    read: ({ isPaused, oldestDueMs }) => (isPaused ? 0 : seconds(oldestDueMs)),
    combine: Math.max,
  },
  {
    name: "oldest_blocked_seconds",
    help: "For how long the oldest job that waits for its key has been due; 0 while paused.",
    read: ({ isPaused, oldestBlockedMs }) => (isPaused ? 0 : seconds(oldestBlockedMs)),
    combine: Math.max,
  },
  {
    name: "oldest_running_seconds",
    help: "For how long the oldest attempt has run.",
    read: ({ oldestRunningMs }) => seconds(oldestRunningMs),
    combine: Math.max,
  },
  {
    name: "last_failure_timestamp_seconds",
    help: "When the newest job that is still failed had its last attempt, or 0.",
    read: ({ counts, lastFailedAt }) => (counts.failed === 0 ? 0 : seconds(lastFailedAt)),
    combine: Math.max,
  },
  { name: "failed_attempts_total", help: "Attempts that failed or were lost.", read: (queue) => queue.failedAttempts },
  ...BULK_STATES.prune.map(
    (state): Metric => ({
      name: "finished_total",
      help: "Jobs that have ended, by state.",
      labels: { state },
      read: ({ finished }) => finished?.[state],
    }),
  ),
];

/** The first readable queues get a label each. The others share the empty label, so that alerts still cover them. */
export function queueFamilies(queues: readonly QueueInfo[], mayRead: (queue: string) => boolean): Family[] {
  const values = METRICS.map(() => new Map<string, number>());
  let labelled = 0;
  for (const queue of queues) {
    // In UTF-8 all unpaired surrogates are the same character, and Prometheus rejects duplicate series.
    const label =
      labelled < MAX_LABELLED_QUEUES && mayRead(queue.name) && !/\p{Cs}/u.test(queue.name) ? queue.name : "";
    if (label !== "") labelled++;
    for (const [at, { read, combine }] of METRICS.entries()) {
      const [byLabel, value] = [values[at]!, read(queue)];
      if (value === undefined) continue;
      if (label !== "") byLabel.set(label, value);
      else if (combine !== undefined) byLabel.set("", combine(byLabel.get("") ?? 0, value));
    }
  }
  const families = new Map<string, Family>();
  for (const [at, { name, help, labels, combine }] of METRICS.entries()) {
    const own = [...values[at]!].map(([queue, value]) => ({ labels: { queue, ...labels }, value }));
    const samples = [...(families.get(name)?.samples ?? []), ...own];
    families.set(name, { name: `viewstamp_queue_${name}`, type: combine ? "gauge" : "counter", help, samples });
  }
  return [...families.values()];
}
