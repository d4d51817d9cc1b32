/**
 * A run coordinator for node-cron, so that each run of a distributed task happens in at most one instance.
 *
 * @example
 * ```ts
 * import cron from "node-cron";
 * import { open } from "viewstamp";
 * import { cronCoordinator } from "viewstamp/adapters/node-cron";
 *
 * const app = await open({ data: "./data" });
 * cron.setRunCoordinator(cronCoordinator(app.locks));
 * cron.schedule("0 3 * * *", () => console.log("in one instance"), { name: "backup", distributed: true });
 * ```
 * @module
 */
import type { ClusterLocks } from "../services/locks/cluster-locks.ts";

/** Options of `cronCoordinator`. */
export interface CronCoordinatorOptions {
  /** The prefix of every `runOnce` key. Default `"cron/"`. */
  readonly prefix?: string;
}

/** What node-cron expects of a run coordinator. */
export interface CronCoordinator {
  /** Whether this instance runs the task. The key names the task and its scheduled time. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

/**
 * The minimum lifetime of a claim. A claim is not released when its run ends, so that a late instance does not repeat
 * the run.
 */
const MIN_CLAIM_MS = 5 * 60_000;

/** The part of a node-cron key that follows the task's name. */
const SCHEDULED_TIME = /:\d{4}-\d\d-\d\dT[\d:.]+Z$/;

/**
 * Returns a coordinator for `cron.setRunCoordinator` or a task's `runCoordinator`.
 *
 * In an outage, a run waits for the cluster. The run is skipped if that wait times out, or if the next run becomes due.
 *
 * The cluster remembers each run for five minutes, or for node-cron's `distributedLease` if that is longer. An instance
 * whose clock is behind by more than that repeats the run.
 */
export function cronCoordinator(
  locks: Pick<ClusterLocks, "runOnce">,
  { prefix = "cron/" }: CronCoordinatorOptions = {},
): CronCoordinator {
  /** For each task, the claim that waits for the cluster. */
  const waiting = new Map<string, { readonly key: string; readonly superseded: AbortController }>();
  return {
    async shouldRun(key, ttlMs) {
      const task = key.replace(SCHEDULED_TIME, "");
      const earlier = waiting.get(task);
      // Otherwise all the runs that came due in an outage would start at its end.
      if (earlier !== undefined && earlier.key < key) earlier.superseded.abort();
      const claim = { key, superseded: new AbortController() };
      const { signal } = claim.superseded;
      waiting.set(task, claim);
      try {
        return (await locks.runOnce(prefix + key, { ttlMs: Math.max(ttlMs, MIN_CLAIM_MS), signal }, () => {})).ran;
      } catch (error) {
        if (signal.aborted) return false;
        throw error;
      } finally {
        if (waiting.get(task) === claim) waiting.delete(task);
      }
    },
  };
}
