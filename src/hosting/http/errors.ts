/**
 * Errors as HTTP responses: JSON `{ code, message }` with the status that fits the code (docs/reference/http-api.md).
 * @module
 */

import { toJson } from "../../kernel/client/http/json.ts";
import { type ErrorCode, MachineError, ViewstampError } from "../../kernel/protocol/errors.ts";
import { type HttpReply, jsonReply } from "../../kernel/protocol/http.ts";
import { type HttpCode, STATUSES } from "../../services/common/http-statuses.ts";
import { responseOf } from "./fetch-handler.ts";

export class HttpError extends Error {
  readonly code: HttpCode;
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: HttpCode, message: string, headers: Readonly<Record<string, string>> = {}) {
    super(message);
    this.code = code;
    this.headers = headers;
  }
}

export function invalidInput(message: string): ViewstampError {
  return new ViewstampError("InvalidInput", message);
}

export function errorBody(error: unknown): { readonly code: string; readonly [field: string]: unknown } {
  if (error instanceof HttpError) return { code: error.code, message: error.message };
  if (error instanceof MachineError) {
    const message = `the machine refused the call with ${error.code}`;
    return {
      code: error.code,
      message,
      data: error.data === undefined ? undefined : toJson(error.data),
      refused: true,
    };
  }
  // The text of an unexpected error may reveal internals to an unauthenticated caller.
  if (!(error instanceof ViewstampError)) return { code: "Internal", message: "the node failed to handle the request" };
  const { code, message, outcomeUnknown } = error;
  const data = code === "Fenced" ? error.toJSON()["data"] : undefined;
  return { code, message, data, outcomeUnknown: outcomeUnknown || undefined };
}

export function statusOf(error: unknown): number {
  return error instanceof MachineError ? 409 : (STATUSES[errorBody(error).code as ErrorCode] ?? 500);
}

export function errorReply(error: unknown): HttpReply {
  const status = statusOf(error);
  const headers = Object.fromEntries(new Headers(error instanceof HttpError ? error.headers : {}));
  if (status === 401) headers["www-authenticate"] = 'Bearer realm="viewstamp"';
  if (status === 503) headers["retry-after"] = "1";
  return jsonReply(errorBody(error), headers, status);
}

export function errorResponse(error: Error): Response {
  return responseOf(errorReply(error));
}
