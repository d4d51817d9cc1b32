/**
 * How a job waits for free quota for the jobs that it leaves behind. It keeps its attempt, because another run would
 * repeat the handler's effects. The wait is bounded, since that attempt may itself hold up the jobs that would free
 * some.
 * @module
 */
import { hasCode } from "../../../../kernel/protocol/errors.ts";
import { STATE_IS_FULL } from "../../../../kernel/protocol/memory-uses.ts";
import { NEVER_FITS } from "../../quota-texts.ts";
import type { AttemptControl } from "../attempt-control.ts";
import { backOff } from "../connection.ts";
import { TIMEOUTS } from "../timeouts.ts";

/**
 * Calls `retry` after each pause until it returns true, and returns whether it has. The time limit does not run in a
 * pause.
 */
export async function retryForQuota(attempt: AttemptControl, retry: () => Promise<boolean>): Promise<boolean> {
  const { connection } = attempt.owner;
  const until = connection.timers.now() + TIMEOUTS.quotaWaitMs;
  for (let retries = 0; attempt.isLive && connection.timers.now() < until; retries++) {
    attempt.stopTimeLimit();
    await backOff(connection, retries, attempt.job.signal);
    if (attempt.isHandlerRunning) attempt.restartTimeLimit();
    if (attempt.isLive && (await retry())) return true;
  }
  return false;
}

/**
 * What a refusal has met: a `limit` such as `maxWaiting`, the part of the quota for new `jobs`, or that of the whole
 * `state`. On the wire the last two differ only in their text. A value that can never fit has met none of them.
 */
export function quotaRefusalIn(error: unknown): "limit" | "jobs" | "state" | undefined {
  if (!hasCode(error, "QuotaExceeded") || String(error).includes(NEVER_FITS)) return undefined;
  if (Object(Object(error).data).max !== undefined) return "limit";
  return String(error).includes(STATE_IS_FULL) ? "state" : "jobs";
}
