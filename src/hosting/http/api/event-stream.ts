/**
 * A response of server-sent events, with its heartbeats and its end.
 * @module
 */
import { COMMENT, EVENT_HEADERS, errorEvent, HEARTBEAT_MS } from "../../../kernel/client/http/events.ts";
import type { Timer } from "../../../kernel/protocol/environment.ts";
import type { HttpReply, HttpRequest } from "../../../kernel/protocol/http.ts";
import { errorBody, statusOf } from "../errors.ts";
import { type ApiCaller, cancelledError } from "./caller.ts";

export function streamReply(request: HttpRequest, open: () => EventStream): HttpReply {
  // The server discards the body of a HEAD response without cancelling it.
  return eventsReply(request.method === "HEAD" ? null : new ReadableStream(open(), { highWaterMark: 0 }));
}

/**
 * An `EventSource` gives up for good at any status but 200. It gets a temporary failure as an event, and reconnects.
 */
export function asErrorEvent(request: HttpRequest, error: unknown): HttpReply | undefined {
  const wantsEvents = request.method === "GET" && /\btext\/event-stream\b/i.test(request.headers.get("Accept") ?? "");
  return wantsEvents && statusOf(error) === 503 ? eventsReply(errorEvent(errorBody(error))) : undefined;
}

/** The source of one response. It asks for the next event only when the client has taken the previous one. */
export abstract class EventStream {
  protected readonly caller: ApiCaller;
  readonly #chunks: AsyncGenerator<Uint8Array, void>;
  readonly #release: () => void;
  readonly #expiry: Timer;
  readonly #disconnected = (): void => this.close();
  /** `undefined` once the stream has ended. */
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Set when the credential expires or the client leaves. An event that has begun is still completed. */
  #failure: Error | undefined;
  #wake: () => void = () => {};

  constructor(caller: ApiCaller) {
    this.caller = caller;
    this.#chunks = this.#allChunks();
    this.#release = caller.hold();
    this.#expiry = caller.onExpiry((error) => this.#fail(error));
  }

  /** The bytes of the events. What it throws becomes the last event. */
  protected abstract events(): AsyncGenerator<Uint8Array, void>;

  /** Frees what `events` holds or waits for. It may be called more than once. */
  protected abstract letGo(): void;

  start(controller: ReadableStreamDefaultController<Uint8Array>): void {
    this.#controller = controller;
    const { signal } = this.caller.request;
    signal.addEventListener("abort", this.#disconnected);
    if (signal.aborted) this.#disconnected();
  }

  async pull(): Promise<void> {
    const { done, value } = await this.#chunks.next();
    if (done) this.close();
    else this.#controller?.enqueue(value);
  }

  cancel(): void {
    if (this.#controller === undefined) return;
    this.#controller = undefined;
    this.#fail(cancelledError());
    this.letGo();
    this.#expiry.cancel();
    this.caller.request.signal.removeEventListener("abort", this.#disconnected);
    this.#release();
  }

  /** A client discards an event that the end of the stream cuts short. */
  protected close(): void {
    this.#controller?.close();
    this.cancel();
  }

  /** Starts `read` unless the stream has failed, and yields heartbeats until it has its result. */
  protected async *waitFor<Value>(
    read: () => Promise<Value>,
    heartbeat: () => string = () => COMMENT,
  ): AsyncGenerator<Uint8Array, Value> {
    if (this.#failure !== undefined) throw this.#failure;
    const pending = read();
    let isSettled = false;
    const settled = (): void => {
      isSettled = true;
      this.#wake();
    };
    pending.then(settled, settled);
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure;
      if (isSettled) return await pending;
      const isDue = await new Promise<boolean>((resolve) => {
        const timer = this.caller.node.environment.setTimer(HEARTBEAT_MS, () => resolve(true));
        this.#wake = () => {
          timer.cancel();
          resolve(false);
        };
      });
      if (isDue) yield encoded(heartbeat());
    }
  }

  #fail(error: Error): void {
    this.#failure = error;
    this.#wake();
  }

  async *#allChunks(): AsyncGenerator<Uint8Array, void> {
    yield encoded(COMMENT);
    try {
      yield* this.events();
    } catch (error) {
      this.letGo();
      yield encoded(errorEvent(errorBody(this.caller.shown(error))));
    }
  }
}

export function encoded(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

function eventsReply(body: HttpReply["body"]): HttpReply {
  return { status: 200, headers: { ...EVENT_HEADERS }, body };
}
