/**
 * Defines the format and the limits of the HTTP route `/v1/batch`, which carries several calls in one request
 * (docs/reference/http-api.md#routes). The node and the `fetch` client for edge runtimes both import it.
 * @module
 */

export const MAX_BATCH_CALLS = 128;
export const MAX_BATCH_BYTES: number = 1024 * 1024;
/** The reply has one line of JSON for each call. */
export const BATCH_REPLY_TYPE = "application/x-ndjson";

export interface BatchedCall {
  /** The part after `/v1/`, with the query. */
  readonly path: string;
  /** The idempotency headers, with names in lower case. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly body?: string | undefined;
}

export type BatchLine = { readonly index: number } & (
  | { readonly status: number; readonly headers: Readonly<Record<string, string>>; readonly body: unknown }
  | { readonly deferred: true }
);
