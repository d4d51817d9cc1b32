/**
 * Sends a job's output as server-sent events.
 * @module
 */
import type { ServerResponse } from "node:http";
import type { Output } from "./output.ts";

/** Keeps proxies from closing a quiet stream, and lets the page notice a dead one. A page cannot see comments. */
const HEARTBEAT_MS = 5000;
/** A compressor holds events back unless it sees `no-transform`, and nginx unless it sees the last header. */
const STREAM_HEADERS = {
  "content-type": "text/event-stream",
  "cache-control": "no-store, no-transform",
  "x-accel-buffering": "no",
};

/** `hello` is the data of the first event. If this rejects, destroy the response, and the browser reconnects. */
export async function sendEvents(output: Output, id: string, response: ServerResponse, hello: object): Promise<void> {
  const after = String(response.req.headers["last-event-id"] ?? 0);
  if (!/^\d{1,15}$/.test(after)) return void response.writeHead(400).end("Last-Event-ID is not the id of an event");
  if (response.destroyed) return;

  // The cap on a job's output bounds what waits here for a slow browser.
  const send = (data: object, eventId?: number) =>
    response.write(`${eventId ? `id: ${eventId}\n` : ""}data: ${JSON.stringify(data)}\n\n`);
  const closed = new AbortController();
  response.on("close", () => closed.abort());
  response.writeHead(200, STREAM_HEADERS).write("retry: 500\n");
  send({ ...hello, type: "hello" });
  const heartbeats = setInterval(() => response.writableNeedDrain || send({ type: "heartbeat" }), HEARTBEAT_MS);
  try {
    for await (const update of output.read(id, Number(after), closed.signal))
      send(update, "id" in update ? update.id : undefined);
    response.end();
  } catch (error) {
    if (!closed.signal.aborted) throw error;
  } finally {
    clearInterval(heartbeats);
  }
}
