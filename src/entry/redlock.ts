/**
 * The API of redlock 4 and 5, for programs that migrate from Redis. The migration guide lists the differences.
 *
 * @example
 * ```ts
 * import { open } from "viewstamp";
 * import { Redlock } from "viewstamp/locks/redlock";
 *
 * const app = await open({ data: "./data" });
 * const redlock = new Redlock(app.locks);
 * await redlock.using(["invoice/42"], 5_000, async (signal, lock) => {
 *   await save(row, { fence: lock.tokens.get("invoice/42") ?? 0n, signal });
 * });
 * ```
 *
 * @module
 */

export { ViewstampError } from "../kernel/protocol/errors.ts";
export { ClusterLocks } from "../services/locks/cluster-locks.ts";
export {
  ExecutionError,
  type ExecutionStats,
  Redlock,
  type RedlockAbortSignal,
  type RedlockCallback,
  RedlockLock,
  type RedlockRoutine,
  type RedlockSettings,
  ResourceLockedError,
} from "../services/locks/recipes/redlock.ts";
