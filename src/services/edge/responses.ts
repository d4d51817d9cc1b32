/**
 * What the end of one HTTP attempt means for its call.
 * @module
 */

import { fromJson } from "../../kernel/client/http/json.ts";
import { isCertificateError } from "../../kernel/protocol/certificate-errors.ts";
import { type ErrorCode, MachineError, ViewstampError } from "../../kernel/protocol/errors.ts";
import { lacksPermission } from "../../kernel/protocol/permission-errors.ts";
import { STATUSES } from "../common/http-statuses.ts";
import { withJson } from "../locks/client/inspect.ts";

/** The names are in lower case. */
export type ReplyHeaders = Pick<Headers, "get">;

export interface Answered {
  readonly value: unknown;
  /** The two refusals that the lock client expects. Every other one is thrown. */
  readonly refusal: "LockUnavailable" | "LockLost" | undefined;
}

/** An attempt that ended without the call's outcome. It says nothing about the other attempts. */
export type Failure = { readonly reason: string; readonly mayHaveRun: boolean } & (
  | { readonly type: "retry" }
  | { readonly type: "misdirected"; readonly clusterId: string }
  | { readonly type: "untrusted"; readonly cause: unknown }
  | { readonly type: "unauthorized" | "error"; readonly code: ErrorCode; readonly cause?: unknown }
);

/** An answer or a refusal is stored under the idempotency key, so it also settles the other attempts. */
export type Verdict =
  | { readonly type: "answer"; readonly answer: Answered; readonly headers: ReplyHeaders }
  | { readonly type: "refusal"; readonly error: Error }
  | Failure;

interface ErrorBody {
  readonly code?: unknown;
  readonly message?: string;
  readonly data?: Record<string, unknown>;
  readonly refused?: boolean;
  readonly outcomeUnknown?: boolean;
}

/** Maps the codes that only the HTTP API has to those with which the other clients report the same faults. */
const CODES: Readonly<Record<string, ErrorCode>> = {
  TooLarge: "InvalidInput",
  TooManyKeys: "Overloaded",
  NotFound: "InvalidOptions",
};
const MAX_REASON_LENGTH = 300;

export function classifyResponse({ status, headers }: Pick<Response, "status" | "headers">, text: string): Verdict {
  return classifyJson(status, headers, () => JSON.parse(text));
}

export function classifyJson(status: number, headers: ReplyHeaders, parse: () => unknown): Verdict {
  const answer = (value: unknown, refusal?: Answered["refusal"]): Verdict => ({
    type: "answer",
    answer: { value, refusal },
    headers,
  });
  let body: ErrorBody = {};
  try {
    const value = fromJson(parse());
    if (status === 200) return answer(headers.get("viewstamp-result") ? undefined : value);
    body = Object(value);
  } catch {
    // The answer does not come from a node. A proxy may have sent it, for example.
  }
  const { code, message: reason = `HTTP status ${status}`, data } = body;
  if (status === 409 && body.refused === true && typeof code === "string")
    return { type: "refusal", error: new MachineError(code, data) };
  if (typeof code !== "string" || STATUSES[code as ErrorCode] !== status) return classifyForeign(status, reason);
  if (code === "LockUnavailable" || code === "LockLost") return answer(undefined, code);
  if (code === "Fenced")
    return { type: "refusal", error: new ViewstampError(code, reason, { data: withTokens(data) }) };
  const mayHaveRun = body.outcomeUnknown === true || code === "Internal";
  if (code === "Misdirected")
    return { type: "misdirected", clusterId: headers.get("viewstamp-cluster") ?? "", reason, mayHaveRun };
  if (status === 503 || status === 408) return { type: "retry", reason, mayHaveRun };
  const type = status === 401 ? "unauthorized" : "error";
  return { type, code: CODES[code] ?? (code as ErrorCode), reason, mayHaveRun };
}

/** A proxy may have failed after it forwarded the request, so only a refusal for size is final. */
function classifyForeign(status: number, message: string): Failure {
  if (![413, 414, 431].includes(status)) return { type: "retry", reason: shortened(message), mayHaveRun: true };
  const reason = `the request is too large (HTTP status ${status})`;
  return { type: "error", code: "InvalidInput", reason, mayHaveRun: false };
}

/** For what `fetch` threw. The reason names the node's `url` instead of `target`, whose path contains users' text. */
export function classifyFetchError(error: unknown, target: string, url: string): Failure {
  // Node gives the code in the cause, Bun in the error, and Deno in the text. Browsers give none.
  const { cause = error } = Object(error);
  const reason = shortened(String(cause?.code ?? cause).replaceAll(target, url));
  if (lacksPermission(reason)) return { type: "error", code: "InvalidOptions", reason, mayHaveRun: false };
  // What workerd throws for the method of a service binding that is called without its object.
  const isUnbound = /illegal invocation/i.test(reason);
  // A Cloudflare Worker that has reached its limit can send nothing more.
  if (isUnbound || /too many subrequests/i.test(reason)) {
    const text = isUnbound ? `bind the fetch option to its object: ${reason}` : reason;
    return { type: "error", code: "InvalidOptions", reason: text, cause: error, mayHaveRun: false };
  }
  if (isCertificateError(reason)) return { type: "untrusted", reason, cause: error, mayHaveRun: false };
  return { type: "retry", reason, mayHaveRun: !/ECONNREFUSED|Connection ?refused/i.test(reason) };
}

/** Keeps the end, where runtimes put the cause. */
function shortened(reason: unknown): string {
  return String(reason).slice(-MAX_REASON_LENGTH);
}

/** The tokens in the data of `Fenced` arrive as decimal strings. */
function withTokens(data: Record<string, unknown> = {}): Record<string, unknown> {
  const typed = Object.entries(data).map(([name, value]) => [
    name,
    name === "token" || name === "greatest" ? BigInt(value as string) : value,
  ]);
  return withJson(Object.fromEntries(typed));
}
