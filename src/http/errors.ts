/**
 * Errors as HTTP responses: JSON `{ code, message }` with the status that fits the code.
 * @module
 */
import { type ErrorCode, ViewstampError } from "../protocol/errors.ts";

const STATUSES: Partial<Record<ErrorCode, number>> = { Unauthorized: 401, Closed: 503 };

export function errorResponse(error: Error): Response {
  // The text of an unexpected error may reveal internals to a caller who has proved nothing.
  const { code, message } =
    error instanceof ViewstampError
      ? error
      : ({ code: "Internal", message: "the node failed to handle the request" } as const);
  const headers = code === "Unauthorized" ? { "WWW-Authenticate": 'Bearer realm="viewstamp"' } : {};
  return Response.json({ code, message }, { status: STATUSES[code] ?? 500, headers });
}
