/**
 * The large values that an attempt stores and receives.
 * @module
 */
import { isTransient } from "../../../../kernel/client/retry.ts";
import { hasCode, ViewstampError } from "../../../../kernel/protocol/errors.ts";
import { OUT_OF_QUOTA } from "../../machine/limits.ts";
import type { Parts } from "../../machine/part-calls.ts";
import { HELD_BY_BEGUN_JOBS, WAITS_FOR_TURN } from "../../quota-texts.ts";
import { type AttemptControl, fenced } from "../attempt-control.ts";
import { backOff } from "../connection.ts";
import { PermanentError, textOf } from "../failures.ts";
import { Upload } from "../parts.ts";
import { TIMEOUTS } from "../timeouts.ts";
import { quotaRefusalIn, retryForQuota } from "./quota-wait.ts";

/** The job that each worker's values last had to wait for, and since when. */
const awaitedTurns: WeakMap<object, { readonly ahead: string; readonly since: number }> = /* @__PURE__ */ new WeakMap();

export function newUpload({ owner, session, taken: { id, token, journal } }: AttemptControl): Upload {
  const attempt = { id, token, wasFresh: journal === undefined };
  return new Upload(owner.connection.core, "work", { session, timeoutMs: Infinity }, attempt);
}

/** The job that goes first may never end, or may itself wait for this one. So the wait for it can be `overdue`. */
function turnIn(refusal: unknown, { owner }: AttemptControl): "awaited" | "overdue" | undefined {
  const ahead = new RegExp(`${WAITS_FOR_TURN}(\\d+);`).exec(String(refusal))?.[1];
  if (ahead === undefined) return undefined;
  const now = owner.connection.timers.now();
  if (awaitedTurns.get(owner)?.ahead !== ahead) awaitedTurns.set(owner, { ahead, since: now });
  return now - awaitedTurns.get(owner)!.since < TIMEOUTS.turnWaitMs ? "awaited" : "overdue";
}

/**
 * Repeats `stage` after a transient error. The value's work is done, so with `waitsForQuota` it also waits for that.
 * @throws {ViewstampError} what the last try has thrown
 */
export async function stagePatiently<Input>(
  attempt: AttemptControl,
  upload: Upload,
  stage: () => Promise<Input>,
  waitsForQuota: boolean = true,
): Promise<Input> {
  const { owner } = attempt;
  let staged!: Input;
  let refusal: unknown;
  let hasAwaitedTurn = false;
  const findsQuota = async (): Promise<boolean> => {
    for (let retries = 0; ; retries++)
      try {
        staged = await stage();
        return true;
      } catch (error) {
        upload.release();
        refusal = error;
        const turn = turnIn(error, attempt);
        hasAwaitedTurn ||= turn === "awaited";
        if (turn === "overdue") upload.use = "work";
        if (waitsForQuota && quotaRefusalIn(error) !== undefined) return false;
        if (!isTransient(error) || !attempt.holdsJob) throw error;
        await backOff(owner.connection, retries, owner.connection.closed);
      }
  };
  if (await findsQuota()) return staged;
  owner.refused(refusal);
  // Another job is making use of the quota, so the time behind it does not count.
  do {
    hasAwaitedTurn = false;
    if (await retryForQuota(attempt, findsQuota)) return staged;
  } while (hasAwaitedTurn && attempt.isLive);
  if (!attempt.isLive || !String(refusal).includes(HELD_BY_BEGUN_JOBS)) throw refusal;
  // The begun jobs may all be waiting for each other. One that fails with this text gives up its steps for the rest.
  throw new ViewstampError("QuotaExceeded", OUT_OF_QUOTA, { cause: refusal });
}

/** Whether the cluster has refused the value itself, and the attempt can go on. */
export function isUnstorable(error: unknown): error is Error {
  return hasCode(error, "QuotaExceeded", "WrongMachine", "InvalidInput");
}

/**
 * A running job keeps its values, so one that is gone means that the attempt has ended.
 * @throws {ViewstampError} `Fenced`
 * @throws {PermanentError} if the parts are no value, which nodes do not check
 */
export async function receive(attempt: AttemptControl, parts: Parts): Promise<unknown> {
  const { connection, queue } = attempt.owner;
  const value = await connection
    .download(queue, parts, () => attempt.holdsJob)
    .catch((error: unknown) => (hasCode(error, "JobDataDropped") ? undefined : Promise.reject(error)));
  if (value === undefined) throw fenced(attempt);
  try {
    return value.decode();
  } catch (cause) {
    throw new PermanentError(`a large value of the job cannot be read: ${textOf(cause)}`, { cause });
  }
}
