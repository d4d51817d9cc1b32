/**
 * Defines the headers, the heartbeat and the error event that all of viewstamp's streams of server-sent events use.
 * @module
 */

/** Shorter than the idle timeouts of proxies and of `Bun.serve` (10 s). */
export const HEARTBEAT_MS = 4000;
export const RETRY_MS = 1000;
export const COMMENT = ":\n\n";

/** `no-transform` stops compression middleware from buffering events, and `x-accel-buffering` stops nginx. */
export const EVENT_HEADERS: Readonly<Record<string, string>> = {
  "content-type": "text/event-stream",
  "cache-control": "no-store, no-transform",
  "x-accel-buffering": "no",
};

export function errorEvent(body: object): string {
  return `retry: ${RETRY_MS}\nevent: error\ndata: ${JSON.stringify(body)}\n\n`;
}
