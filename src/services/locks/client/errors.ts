/**
 * The errors of the lock client.
 * @module
 */

import { MachineError, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { printable } from "../../../kernel/util/printable.ts";
import { MAX_REQUESTS_PER_SESSION } from "../machine/messages.ts";
import { semaphoreIn, shownName } from "../machine/names.ts";
import { withJson } from "./inspect.ts";

/** Why a lock was lost. */
export type LossReason = "session" | "stolen" | "closed" | "maxHoldMs";

const reasons: Readonly<Record<LossReason, string>> = {
  session: "the client's session expired, or the cluster did not confirm it in time",
  stolen: "it was stolen by another request",
  closed: "the client was closed",
  maxHoldMs: "it was held for the maximum time (maxHoldMs)",
};

/** The reason for a lock's loss in words, or `undefined` for any other error. */
export function whyLost(loss: unknown): string | undefined {
  const reason: unknown = loss instanceof ViewstampError && loss.code === "LockLost" ? loss.data["reason"] : undefined;
  return Object.hasOwn(reasons, String(reason)) ? reasons[reason as LossReason] : undefined;
}

export function lossOf(name: string, token: bigint, reason: LossReason): ViewstampError {
  return new ViewstampError("LockLost", `${describeLocks([name])} is lost: ${reasons[reason]}`, {
    data: withJson({ reason, name: shownName(name), token }),
  });
}

export function isStolen(loss: ViewstampError): boolean {
  return loss.data["reason"] === "stolen";
}

export function isOfEndedSession(loss: ViewstampError | undefined): boolean {
  return loss?.data["reason"] === "session";
}

export function isClosed(loss: ViewstampError): boolean {
  return loss.data["reason"] === "closed";
}

export function releasedError(name: string, token: bigint): ViewstampError {
  return new ViewstampError("LockLost", `${describeLocks([name])} is not held: it was released`, {
    data: withJson({ reason: "released", name: shownName(name), token }),
  });
}

/** Names locks in an error message, escaped and shortened. */
export function describeLocks(names: readonly string[]): string {
  const [name = "", ...others] = names;
  if (others.length > 0) return `one of the locks ${quoted(name)} … (${names.length})`;
  return semaphoreIn(name) === undefined ? `the lock ${quoted(name)}` : `the semaphore ${quoted(shownName(name))}`;
}

export function quoted(name: string): string {
  return printable(JSON.stringify(name.length <= 80 ? name : `${name.slice(0, 79)}…`));
}

/** What the Web Locks API rejects with when a lock is stolen. */
export function stolenError(name: string): DOMException {
  return new DOMException(`${describeLocks([name])} was stolen by another request`, "AbortError");
}

export function closedError(): ViewstampError {
  return new ViewstampError("Closed", "the lock client is closed; create a new one with open() or connectLocks()");
}

export function tooManyRequestsError(cause?: MachineError): ViewstampError {
  const { limit = MAX_REQUESTS_PER_SESSION } = (cause?.data ?? {}) as { readonly limit?: number };
  // The machine uses one code for two limits.
  const text =
    limit === MAX_REQUESTS_PER_SESSION
      ? `this client holds or waits for too many locks (the limit is ${limit}); release some first`
      : `too many requests are waiting to steal this lock (the limit is ${limit}); try again in a second`;
  return new ViewstampError("Overloaded", text, cause === undefined ? {} : { cause });
}

/** Translates the lock machine's refusal into the error that the caller gets. */
export function refusalOf(error: unknown, name: string): unknown {
  if (!(error instanceof MachineError)) return error;
  if (error.code === "TooManyRequests") return tooManyRequestsError(error);
  return error.code === "OtherPermits" ? permitsError(error, name) : error;
}

function permitsError(cause: MachineError, name: string): ViewstampError {
  const { permits } = cause.data as { readonly permits: number };
  const text = `${describeLocks([name])} is in use with ${permits} permits; all clients must use that number while any permit is held or requested`;
  return new ViewstampError("InvalidOptions", text, { cause, data: { name: shownName(name), permits } });
}

/** Whether the error means that the session or the client has ended, and all its claims with it. */
export function isOver(error: unknown): boolean {
  return error instanceof ViewstampError && (error.code === "SessionExpired" || error.code === "Closed");
}

/** Whether the cluster refused the call because of the credential or the quota. Retrying at once does not help. */
export function isDenied(error: unknown): boolean {
  return (
    error instanceof ViewstampError && ["Unauthorized", "Forbidden", "NotAllowed", "QuotaExceeded"].includes(error.code)
  );
}
