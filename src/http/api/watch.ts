/**
 * The route `/v1/watch`: a watch as server-sent events.
 * @module
 */
import type { ClientCore } from "../../client/contract.ts";
import { toJson } from "../../client/http/json.ts";
import { type KvWatchBatch, watch } from "../../kv/client/watch.ts";
import { errorBody } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import { checkKeyLength, kvCall } from "./keys.ts";
import { parametersOf, wholeNumber } from "./request.ts";
import { stoppingError, TIMEOUT_MS } from "./upstream.ts";

/** Below the idle timeouts of proxies, and the 10 seconds of `Bun.serve`. */
const HEARTBEAT_MS = 4000;
/** A large event leaves in pieces, so that a slow reader shows progress and the node encodes little at a time. */
const PIECE_LENGTH = 32 * 1024;
/** A snapshot with more pages than this, of about 64 KiB each, is a large one. */
const SMALL_SNAPSHOT_PAGES = 4;

export async function watchKeys(caller: ApiCaller): Promise<Response> {
  const { request } = caller;
  const parameters = parametersOf(request, ["prefix", "after"]);
  const prefix = checkKeyLength("prefix", parameters["prefix"] ?? "");
  // A browser that reconnects repeats the URL, so the header is the newer position.
  const position = request.headers.get("Last-Event-ID") || parameters["after"];
  const after = wholeNumber("Last-Event-ID or after", position, 0, Number.MAX_SAFE_INTEGER);
  // A refusal needs its status, so it has to come before the stream starts. No version is this high, so the answer is empty.
  await caller.ask(kvCall("changes", { prefix, after: Number.MAX_SAFE_INTEGER }, 2));
  const headers = { "Content-Type": "text/event-stream", "X-Accel-Buffering": "no" };
  // The server discards the body of a HEAD response without cancelling it.
  return new Response(request.method === "HEAD" ? null : eventStream(caller, prefix, after), { headers });
}

/** Nothing is read from the cluster until the client has taken the previous event. */
function eventStream(caller: ApiCaller, prefix: string, after: number | undefined): ReadableStream<Uint8Array> {
  const { environment } = caller.node;
  const ending = new AbortController();
  /** A position that has advanced without a change. It is sent too, so that the client's last id does not age. */
  let progress: number | undefined;
  const onProgress = (version: number): void => {
    progress = version;
  };
  const { core, upstream } = caller;
  let pages = 0;
  let turn: AbortController | undefined;
  const pacedPull: ClientCore["pull"] = async (machine, query, input, options) => {
    if (query === "scan" && pages++ === SMALL_SNAPSHOT_PAGES && !ending.signal.aborted) {
      turn = new AbortController();
      await upstream.largeSnapshots.take(turn.signal);
    }
    return core.pull(machine, query, input, options);
  };
  const paced = { environment, pull: pacedPull } as ClientCore;
  // A node that has lost the cluster ends the stream, so that the client tries another one.
  const batches = watch(paced, { prefix, after, onProgress, signal: ending.signal, timeoutMs: TIMEOUT_MS });
  const release = caller.hold();
  const end = (reason?: Error): void => ending.abort(reason);
  const gone = (): void => end();
  const expiry = caller.onExpiry(end);
  ending.signal.addEventListener("abort", () => {
    expiry.cancel();
    turn?.abort();
    caller.request.signal.removeEventListener("abort", gone);
    release();
  });
  caller.request.signal.addEventListener("abort", gone);
  if (caller.request.signal.aborted) end();

  async function* texts(): AsyncGenerator<string, void> {
    yield ":\n\n";
    try {
      for (;;) {
        let wake = (): void => {};
        let isReady = false;
        progress = undefined;
        const next = batches.next();
        const ready = (): void => {
          isReady = true;
          wake();
        };
        next.then(ready, ready);
        while (!isReady) {
          await new Promise<void>((resolve) => {
            const timer = environment.setTimer(HEARTBEAT_MS, resolve);
            wake = () => {
              timer.cancel();
              resolve();
            };
          });
          if (!isReady) yield progress === undefined ? ":\n\n" : `:\nid: ${progress}\n\n`;
        }
        const { done, value } = await next;
        if (done) throw ending.signal.aborted ? ending.signal.reason : stoppingError();
        yield* piecesOf(value);
        // The suspended generators still refer to the batch, until the next one comes.
        if (value.type === "snapshot") (value.entries as unknown[]).length = 0;
        pages = 0;
        turn?.abort();
      }
    } catch (error) {
      end();
      yield `event: error\ndata: ${JSON.stringify(errorBody(error))}\n\n`;
    }
  }

  const source = texts();
  const encoder = new TextEncoder();
  let isCancelled = false;
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const { done, value } = await source.next();
    if (isCancelled) return;
    if (done) controller.close();
    else controller.enqueue(encoder.encode(value));
  };
  const cancel = (): void => {
    isCancelled = true;
    end();
  };
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}

/** JSON has no raw line breaks, so users' text cannot start another event. */
function* piecesOf(batch: KvWatchBatch): Generator<string, void> {
  const { type, version } = batch;
  const [field, items] = batch.type === "snapshot" ? ["entries", batch.entries] : ["changes", batch.changes];
  let piece = `id: ${version}\nevent: ${type}\ndata: {"type":"${type}","version":${version},"${field}":[`;
  for (const [at, item] of items.entries()) {
    piece += `${at === 0 ? "" : ","}${JSON.stringify(toJson(item))}`;
    if (piece.length < PIECE_LENGTH) continue;
    yield piece;
    piece = "";
  }
  yield `${piece}]}\n\n`;
}
