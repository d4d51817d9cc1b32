/**
 * Builds the errors with which a client's calls reject. A timeout names its most likely cause, such as an unreachable
 * node, from what the client has seen of the cluster.
 * @module
 */

import { NOT_ALLOWED_PREFIX } from "../protocol/calls.ts";
import type { RefusalCode } from "../protocol/client-messages.ts";
import { type ErrorCode, ViewstampError } from "../protocol/errors.ts";
import type { ClientCore } from "./contract.ts";
import { MAX_SLOTS } from "./options.ts";

/** The refusals that are never retried, and the errors that they become. */
export const FINAL_REFUSALS: Readonly<Partial<Record<RefusalCode, ErrorCode>>> = {
  UNAUTHORIZED: "Unauthorized",
  FORBIDDEN: "Forbidden",
  QUOTA_EXCEEDED: "QuotaExceeded",
};

/** The last refusal since the primary served a request. */
export interface Refusal {
  readonly code: RefusalCode;
  readonly text: string;
  readonly url: string;
  /** When this series of refusals began, by `environment.now()`. */
  readonly since: number;
}

/** What a client sees of its cluster. */
export interface Situation {
  readonly now: number;
  readonly connection: "none" | "primary" | "other";
  readonly missing: readonly { readonly url: string; readonly reason: string }[];
  readonly refusal: Refusal | undefined;
  /** The address of the current connection. */
  readonly url: string | undefined;
  /** How long the connected node has been silent while a request awaits its answer. */
  readonly quietMs: number;
  readonly isPrimaryActive: boolean;
  /** All addresses are on this machine, and no node has ever answered. */
  readonly lacksLocalCluster: boolean;
  /** Set while the client waits for its credential function. */
  readonly credentialProblem: ViewstampError | undefined;
}

/** A primary that leaves a request unanswered for this long is reported as the cause of a delay. */
const SUSPICIOUS_QUIET_MS = 250;

/** The error of a call that has timed out. `what` names the call. */
export function timeoutError(
  what: string,
  timeoutMs: number,
  outcomeUnknown: boolean,
  situation: Situation,
): ViewstampError {
  const cause = causeOf(situation) ?? unansweredError(situation);
  const { refusal, missing, now } = situation;
  const outcome = outcomeUnknown ? "; it may still be done" : "";
  return new ViewstampError(
    "Timeout",
    `${what} had no answer within ${Math.round(timeoutMs)} ms: ${cause.message}${outcome}`,
    {
      cause,
      outcomeUnknown,
      data: {
        timeoutMs,
        missing: missing.map(({ url }) => url),
        ...(refusal === undefined
          ? {}
          : { lastRefusal: { code: refusal.code, text: refusal.text, forMs: now - refusal.since } }),
      },
    },
  );
}

/** Returns the reason why calls are not being answered, or `undefined` if none is known. */
export function causeOf(situation: Situation): ViewstampError | undefined {
  const { now, connection, missing, refusal, credentialProblem } = situation;
  if (credentialProblem !== undefined) return credentialProblem;
  const urls = missing.map(({ url }) => url);
  if (refusal !== undefined && connection !== "none") {
    const { code, text, url, since } = refusal;
    const answer = text === "" ? code : `${code} (${text})`;
    const message = `${url} has answered ${answer} for ${Math.round(now - since)} ms${alsoMissing(missing)}`;
    return new ViewstampError(FINAL_REFUSALS[code] ?? (code === "OVERLOADED" ? "Overloaded" : "Busy"), message, {
      data: { missing: urls },
    });
  }
  if (connection === "none") {
    const message = missing.length === 0 ? "no node has answered" : `no node answers: ${listed(missing)}`;
    const hint = situation.lacksLocalCluster ? "; to start a local cluster, run `viewstamp dev`" : "";
    return new ViewstampError("NoQuorum", message + hint, { data: { missing: urls } });
  }
  if (connection === "other") {
    const message = `no primary is to be found${alsoMissing(missing)}`;
    return new ViewstampError("NoQuorum", message, { data: { missing: urls } });
  }
  if (situation.quietMs >= SUSPICIOUS_QUIET_MS) return unansweredError(situation);
  if (situation.isPrimaryActive) return undefined;
  const message = `the primary at ${situation.url} is not taking requests${alsoMissing(missing)}`;
  return new ViewstampError("Busy", message, { data: { missing: urls } });
}

/** The cause of a timeout when the primary has not answered and nothing else is known. */
export function unansweredError({ url, quietMs }: Situation): ViewstampError {
  const silence = quietMs < 1 ? "has not answered" : `has sent nothing for ${Math.round(quietMs)} ms`;
  const message = `the cluster's primary${url === undefined ? "" : ` at ${url}`} ${silence}`;
  return new ViewstampError("NoQuorum", message, { data: { missing: url === undefined ? [] : [url] } });
}

function alsoMissing(missing: Situation["missing"]): string {
  return missing.length === 0 ? "" : `; unreachable: ${listed(missing)}`;
}

function listed(missing: Situation["missing"]): string {
  return missing.map(({ url, reason }) => (reason === "" ? url : `${url} (${reason})`)).join(", ");
}

export function closedError(outcomeUnknown: boolean): ViewstampError {
  return new ViewstampError("Closed", "the client is closed", { outcomeUnknown });
}

/** The parts of a client from which `expiredError` learns what was lost with the session. */
export type SessionUser = Pick<ClientCore, "services" | "holds">;

export function expiredError(
  id: string,
  reason: string,
  outcomeUnknown: boolean,
  { services = [], holds }: SessionUser = {},
): ViewstampError {
  const losses = holds?.lostIn === id ? services.flatMap(({ sessionLoss }) => sessionLoss ?? []) : [];
  const outcome = `The command ${outcomeUnknown ? "may have" : "has not"} run`;
  const message = `session ${id} has ended: ${[reason, ...losses, outcome].join(". ")}; the next command opens a new session`;
  return new ViewstampError("SessionExpired", message, { outcomeUnknown, data: { session: id } });
}

/** Copies an error for another call, because `outcomeUnknown` differs between calls. */
export function sameError(error: ViewstampError, outcomeUnknown: boolean): ViewstampError {
  return new ViewstampError(error.code, error.message, {
    cause: error.cause ?? error,
    outcomeUnknown,
    data: error.data,
  });
}

export function overloadedError(maxOutstanding: number): ViewstampError {
  const raise = maxOutstanding < MAX_SLOTS ? ", or raise maxOutstanding" : "";
  const message = `${maxOutstanding} calls of this client are in progress; wait for some to finish${raise}`;
  return new ViewstampError("Overloaded", message, { data: { maxOutstanding } });
}

/** The cluster refused a call, and `text` says why. */
export function refusedError(code: ErrorCode, what: string, text: string, outcomeUnknown = false): ViewstampError {
  if (code === "Forbidden" && text.startsWith(NOT_ALLOWED_PREFIX))
    return refusedError("NotAllowed", what, text.slice(NOT_ALLOWED_PREFIX.length), outcomeUnknown);
  const outcome = outcomeUnknown ? "; it may still be done, because an earlier attempt had no answer" : "";
  return new ViewstampError(code, `${what} was refused: ${text}${outcome}`, { outcomeUnknown });
}

/** Returns an error if the body exceeds `maxBytes`. */
export function sizeError(what: string, body: Uint8Array, maxBytes: number): ViewstampError | undefined {
  if (body.length <= maxBytes) return undefined;
  const message = `${what} is ${body.length} bytes when encoded, and the limit is ${maxBytes}; send less in each call`;
  return new ViewstampError("InvalidInput", message, { data: { bytes: body.length, most: maxBytes } });
}
