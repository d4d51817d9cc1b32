/**
 * A run coordinator for node-cron, so that each run of a distributed task happens in at most one instance.
 *
 * @example
 * ```ts
 * import cron from "node-cron";
 * import { cronCoordinator } from "viewstamp/adapters/node-cron";
 * import { connectLocks } from "viewstamp/locks";
 *
 * cron.setRunCoordinator(cronCoordinator(await connectLocks({ cluster: "ws://127.0.0.1:7001" })));
 * cron.schedule("0 3 * * *", () => console.log("in one instance"), { name: "backup", distributed: true });
 * ```
 * @module
 */
import type { ClusterLocks } from "../locks/cluster-locks.ts";

/** Options of `cronCoordinator`. */
export interface CronCoordinatorOptions {
  /** Precedes every `runOnce` key. Default `"cron/"`. */
  readonly prefix?: string;
}

/** What node-cron expects of a run coordinator. */
export interface CronCoordinator {
  /** Whether this instance runs the task. The key names the task and its scheduled time. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

/** A claim is not released when its run ends, and lasts this long at least, so that a late instance does not repeat the run. */
const LEAST_CLAIM_MS = 5 * 60_000;

/** Returns a coordinator for `cron.setRunCoordinator` or a task's `runCoordinator`. */
export function cronCoordinator(
  locks: Pick<ClusterLocks, "runOnce">,
  { prefix = "cron/" }: CronCoordinatorOptions = {},
): CronCoordinator {
  return {
    async shouldRun(key, ttlMs) {
      const { ran } = await locks.runOnce(prefix + key, { ttlMs: Math.max(ttlMs, LEAST_CLAIM_MS) }, () => {});
      return ran;
    },
  };
}
