/**
 * Defines the headers, the heartbeat and the error event that all of viewstamp's streams of server-sent events use.
 * @module
 */

/** Below the idle timeouts of proxies, and the 10 seconds of `Bun.serve`. */
export const HEARTBEAT_MS = 4000;
export const RETRY_MS = 1000;
export const COMMENT = ":\n\n";

/** A compressor buffers events unless it sees `no-transform`, and nginx unless it sees the last header. */
export const EVENT_HEADERS: Readonly<Record<string, string>> = {
  "content-type": "text/event-stream",
  "cache-control": "no-store, no-transform",
  "x-accel-buffering": "no",
};

export function errorEvent(body: object): string {
  return `retry: ${RETRY_MS}\nevent: error\ndata: ${JSON.stringify(body)}\n\n`;
}
