/**
 * The route `/v1/watch`: a watch as server-sent events.
 * @module
 */
import type { ClientCore } from "../../client/contract.ts";
import { toJson } from "../../client/http/json.ts";
import { type KvWatchBatch, watch } from "../../kv/client/watch.ts";
import type { KvChanges } from "../../kv/history.ts";
import type { KvPage } from "../../kv/pages.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { errorBody, statusOf } from "../errors.ts";
import type { ApiCaller } from "./caller.ts";
import type { EventHolder } from "./event-memory.ts";
import { checkKeyLength, kvCall } from "./keys.ts";
import { parametersOf, wholeNumber } from "./request.ts";
import { stoppingError, TIMEOUT_MS } from "./upstream.ts";

/** Below the idle timeouts of proxies, and the 10 seconds of `Bun.serve`. */
const HEARTBEAT_MS = 4000;
const RETRY_MS = 1000;
/** A large event is encoded and sent in pieces, so that its JSON is never in memory at once. */
const PIECE_LENGTH = 32 * 1024;
/** The heap that an entry or a change takes in addition to its text. */
const ITEM_BYTES = 128;
/** The second header stops nginx from buffering the stream. */
const HEADERS = { "Content-Type": "text/event-stream", "X-Accel-Buffering": "no" };

export async function watchKeys(caller: ApiCaller): Promise<Response> {
  const { request } = caller;
  const parameters = parametersOf(request, ["prefix", "after"]);
  const prefix = checkKeyLength("prefix", parameters["prefix"] ?? "");
  // A browser that reconnects repeats the URL, so the header is the newer position.
  const position = request.headers.get("Last-Event-ID") || parameters["after"];
  const after = wholeNumber("Last-Event-ID or after", position, 0, Number.MAX_SAFE_INTEGER);
  // A refusal needs its status, so it has to come before the stream starts. No version is this high, so the answer is empty.
  await caller.ask(kvCall("changes", { prefix, after: Number.MAX_SAFE_INTEGER }, 2));
  // The server discards the body of a HEAD response without cancelling it.
  if (request.method === "HEAD") return new Response(null, { headers: HEADERS });
  return new Response(new ReadableStream(new WatchStream(caller, prefix, after), { highWaterMark: 0 }), {
    headers: HEADERS,
  });
}

/** An `EventSource` gives up for good at any status but 200. It gets a temporary failure as an event, and reconnects. */
export function asErrorEvent(request: Request, error: unknown): Response | undefined {
  const wantsEvents = request.method === "GET" && /\btext\/event-stream\b/i.test(request.headers.get("Accept") ?? "");
  return wantsEvents && statusOf(error) === 503 ? new Response(errorEvent(error), { headers: HEADERS }) : undefined;
}

/** The source of one response. It reads nothing from the cluster until the client has taken the previous event. */
class WatchStream implements EventHolder {
  sentAt: number | undefined;
  readonly #caller: ApiCaller;
  readonly #ending = new AbortController();
  readonly #batches: AsyncGenerator<KvWatchBatch, void, undefined>;
  readonly #texts: AsyncGenerator<string, void> = this.#allTexts();
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** A position that has advanced without a change. It is sent too, so that the client's last id does not age. */
  #progress: number | undefined;
  #isFirstPage = true;

  constructor(caller: ApiCaller, prefix: string, after: number | undefined) {
    this.#caller = caller;
    const { signal } = this.#ending;
    const { core } = caller;
    const pull: ClientCore["pull"] = (...all) => this.#pullWithinMemory(core, all);
    const onProgress = (version: number): void => {
      this.#progress = version;
    };
    // With a timeout, a node that has lost the cluster ends the stream, so that the client tries another one.
    const options = { prefix, after, onProgress, signal, timeoutMs: TIMEOUT_MS };
    this.#batches = watch({ environment: caller.node.environment, pull } as ClientCore, options);
    const release = caller.hold();
    const disconnected = (): void => this.#ending.abort();
    const expiry = caller.onExpiry((error) => this.#ending.abort(error));
    signal.addEventListener("abort", () => {
      expiry.cancel();
      // An event that is partly sent stays in memory until the client takes the rest or is gone.
      if (this.sentAt === undefined || caller.request.signal.aborted) this.#releaseEvent();
      caller.request.signal.removeEventListener("abort", disconnected);
      release();
    });
    caller.request.signal.addEventListener("abort", disconnected);
    if (caller.request.signal.aborted) disconnected();
  }

  start(controller: ReadableStreamDefaultController<Uint8Array>): void {
    this.#controller = controller;
  }

  async pull(): Promise<void> {
    const { done, value } = await this.#texts.next();
    if (done) this.#controller?.close();
    else this.#controller?.enqueue(new TextEncoder().encode(value));
  }

  cancel(): void {
    this.#controller = undefined;
    this.#ending.abort();
    this.#releaseEvent();
    void this.#texts.return();
    void this.#batches.return();
  }

  evict(): void {
    this.#controller?.error(new ViewstampError("Overloaded", "the client stopped reading while others were waiting"));
    this.cancel();
  }

  /** The size of a page is known only once it is here. A page that does not fit is dropped, and read again when it does. */
  async #pullWithinMemory(core: ClientCore, call: Parameters<ClientCore["pull"]>): ReturnType<ClientCore["pull"]> {
    const { eventMemory } = this.#caller.upstream;
    let wait: Promise<void> | undefined;
    // The callback keeps the page out of this function's variables, which stay alive during the wait.
    const fitting = await core.pull(...call).then((pulled) => {
      const { entries, next, changes, partial }: Partial<KvPage & KvChanges> = Object(pulled.value);
      const items = entries ?? changes ?? [];
      if (items.length === 0 || this.#ending.signal.aborted) return pulled;
      const bytes = items.reduce(
        (sum, { key, value }) => sum + ITEM_BYTES + 2 * (key.length + (value?.length ?? 0)),
        0,
      );
      const isWhole = this.#isFirstPage && next === undefined && partial === undefined;
      this.#isFirstPage = false;
      if (eventMemory.tryReserve(this, bytes, isWhole)) return pulled;
      wait = eventMemory.waitFor(this, bytes, isWhole);
      return undefined;
    });
    return fitting ?? wait!.then(() => core.pull(...call));
  }

  #releaseEvent(): void {
    this.sentAt = undefined;
    this.#isFirstPage = true;
    this.#caller.upstream.eventMemory.release(this);
  }

  async *#allTexts(): AsyncGenerator<string, void> {
    yield ":\n\n";
    try {
      for (;;) yield* this.#nextEvent();
    } catch (error) {
      this.#ending.abort();
      yield errorEvent(error);
    }
  }

  /** Yields heartbeats until there is a batch, and then the pieces of its event. */
  async *#nextEvent(): AsyncGenerator<string, void> {
    const { node, upstream } = this.#caller;
    const { environment } = node;
    let wake = (): void => {};
    let isReady = false;
    this.#progress = undefined;
    const next = this.#batches.next();
    const ready = (): void => {
      isReady = true;
      // If the client is not reading heartbeats either, the batch counts as stalled from now on.
      if (!this.#ending.signal.aborted) this.sentAt = environment.now();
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
      upstream.eventMemory.evictStalled(environment.now());
      if (!isReady) yield this.#progress === undefined ? ":\n\n" : `:\nid: ${this.#progress}\n\n`;
    }
    try {
      const { done, value } = await next;
      if (done) throw this.#ending.signal.aborted ? this.#ending.signal.reason : stoppingError();
      for (const piece of piecesOf(value)) {
        this.sentAt = environment.now();
        yield piece;
      }
      // The watch's suspended generators refer to the batch until the next one comes.
      ((value.type === "snapshot" ? value.entries : value.changes) as unknown[]).length = 0;
    } finally {
      this.#releaseEvent();
    }
  }
}

function errorEvent(error: unknown): string {
  return `retry: ${RETRY_MS}\nevent: error\ndata: ${JSON.stringify(errorBody(error))}\n\n`;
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
