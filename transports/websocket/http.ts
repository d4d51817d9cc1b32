/**
 * Answers the plain HTTP requests on a listener's port. The adapters on npm import Node's modules statically, which
 * would break every browser bundle that contains this transport.
 * @module
 */
import type { IncomingMessage, OutgoingHttpHeaders, RequestListener, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import {
  type HttpHandler,
  type HttpReply,
  type HttpRequest,
  jsonReply,
  plainForms,
  replyOf,
} from "../../src/kernel/protocol/http.ts";
import { DOT_SEGMENT, HAS_DOT_SEGMENT } from "../../src/kernel/protocol/http-paths.ts";
import type { ListenOptions } from "../../src/kernel/protocol/transport.ts";
import { unlessThrown } from "../../src/kernel/util/unless-thrown.ts";
import { RequestBody } from "./http-body.ts";
import { SOCKET_BYTES, type SocketLimits } from "./limits.ts";

/** The runtimes declare different readers, which agree on these methods. */
interface Reader {
  read(): Promise<{ readonly done: boolean; readonly value?: Uint8Array | undefined }>;
  cancel(): Promise<unknown>;
}

export interface HttpOptions {
  readonly scheme: "http" | "https";
  readonly limits: SocketLimits;
  /** False on the application's server, which times out its own sockets between requests. */
  readonly ownsSockets: boolean;
}

/** A socket reports progress only when a whole write is done, so large chunks are written in pieces. */
const PIECE_BYTES = 64 * 1024;
/** A socket takes this much without asking the writer to wait. */
const ONE_WRITE_BYTES = 16 * 1024;
/** A `Request` cannot have these. */
const FORBIDDEN_METHOD = /^(?:CONNECT|TRACE|TRACK)$/;

/** The idle deadline runs only while the node waits for the client. A handler may take as long as it needs. */
export function requestListener({ fetch = upgradeRequired }: ListenOptions, options: HttpOptions): RequestListener {
  const handler: HttpHandler = plainForms.get(fetch) ?? (async (request) => replyOf(await fetch(request.toWeb())));
  const { buffers } = options.limits;
  return (incoming, outgoing) => {
    const { socket } = incoming;
    const run = (): void => void new Exchange(incoming, outgoing, options).run(handler).catch(() => socket.destroy());
    if (outgoing.socket !== null) return run();
    // A pipelined request gets its socket when the responses before it are written. Its handler starts then.
    buffers.hold(socket, SOCKET_BYTES);
    outgoing.once("socket", () => {
      buffers.release(socket, SOCKET_BYTES);
      queueMicrotask(run);
    });
  };
}

/**
 * Accepts the absolute form (`GET http://host/path`), whose host replaces the `Host` header (RFC 9112, section 3.2.2).
 */
export function targetOf({ url = "/", headers }: IncomingMessage): { host: string; path: string; target: string } {
  const [, host = headers.host ?? "localhost", rest] = /^https?:\/\/([^/?]*)\/?(.*)$/i.exec(url) ?? [];
  const target = rest === undefined ? url : `/${rest}`;
  return { host, path: target.split("?", 1)[0] as string, target };
}

function urlOf(scheme: string, host: string, target: string): string | undefined {
  // Otherwise the Host header could change the path.
  if (!target.startsWith("/") || !/^[\w.:[\]-]+$/.test(host)) return undefined;
  // The URL parser would turn a backslash into a slash and cut at "#", and so address another key.
  return unlessThrown(() => new URL(`${scheme}://${host}${target.replace(/[\\#]/g, encodeURIComponent)}`).href);
}

function upgradeRequired(): Response {
  const headers = { Connection: "close", Upgrade: "websocket", "Content-Type": "text/plain" };
  return new Response("This is a viewstamp node. Connect to it with a WebSocket.\n", { status: 426, headers });
}

function failure(status: number, code: string, message: string): HttpReply {
  return jsonReply({ code, message }, status === 408 ? { connection: "close" } : {}, status);
}

/** Joins repeated headers as `Headers` does. Node's own object drops some repeats. */
class RequestHeaders {
  readonly values = new Map<string, string>();
  bytes = 0;

  constructor(raw: readonly string[], host: string) {
    for (let at = 0; at < raw.length; at += 2) {
      const [name, value] = [raw[at]!.toLowerCase(), raw[at + 1]!];
      const earlier = this.values.get(name);
      this.values.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
      this.bytes += value.length;
    }
    this.values.set("host", host);
  }

  get(name: string): string | null {
    return this.values.get(name.toLowerCase()) ?? null;
  }

  has(name: string): boolean {
    return this.get(name) !== null;
  }

  keys(): Iterable<string> {
    return this.values.keys();
  }
}

/** One request and its response. */
class Exchange implements HttpRequest {
  readonly method: string;
  /** Empty if the request has no valid address. */
  readonly url: string;
  readonly headers: RequestHeaders;
  isAborted = false;
  readonly #incoming: IncomingMessage;
  readonly #outgoing: ServerResponse;
  readonly #socket: Duplex;
  readonly #options: HttpOptions;
  readonly #target: string;
  #disconnected: AbortController | undefined;
  /** Retained until the end, because on Node a request that is garbage-collected no longer aborts its signal. */
  #request: Request | undefined;
  /** Set when the handler starts to read the body. */
  #body: RequestBody | undefined;

  constructor(incoming: IncomingMessage, outgoing: ServerResponse, options: HttpOptions) {
    this.#incoming = incoming;
    this.#outgoing = outgoing;
    this.#socket = incoming.socket;
    this.#options = options;
    const { host, target } = targetOf(incoming);
    this.#target = target;
    this.method = incoming.method ?? "GET";
    this.url = urlOf(options.scheme, host, target) ?? "";
    this.headers = new RequestHeaders(incoming.rawHeaders, host);
  }

  get headerBytes(): number {
    return this.headers.bytes;
  }

  get lacksLength(): boolean {
    const { headers } = this;
    if (headers.has("Content-Length") || headers.has("Transfer-Encoding")) return false;
    // HTTP/1.1 reads such a body as the next request, fails to parse it, and drops the connection.
    return this.#incoming.httpVersion === "1.0" || !this.#socket.writable;
  }

  get signal(): AbortSignal {
    this.#disconnected ??= new AbortController();
    if (this.isAborted) this.#disconnected.abort();
    return this.#disconnected.signal;
  }

  async run(handler: HttpHandler): Promise<void> {
    const { limits, ownsSockets } = this.#options;
    const abort = (): void => {
      this.isAborted = true;
      this.#disconnected?.abort();
      limits.closed(this.#socket);
    };
    this.#socket.on("close", abort);
    if (this.#socket.destroyed) abort();
    limits.stopWaiting(this.#socket);
    try {
      await this.#write(await this.#respond(handler));
    } finally {
      this.#socket.off("close", abort);
      if (ownsSockets) limits.awaitProgress(this.#socket);
      else limits.stopWaiting(this.#socket);
    }
    // The rest of a refused body would block the next request on this connection, and Deno does not discard it.
    if (this.#body === undefined) this.#incoming.resume();
    else this.#body.discard();
  }

  async #respond(handler: HttpHandler): Promise<HttpReply> {
    const { limits } = this.#options;
    if (DOT_SEGMENT.test(this.#target)) return failure(400, "InvalidInput", HAS_DOT_SEGMENT);
    if (this.url === "" || FORBIDDEN_METHOD.test(this.method))
      return failure(400, "InvalidInput", "the request is not valid HTTP");
    let reply: HttpReply;
    try {
      reply = await handler(this);
    } catch {
      reply = failure(500, "Internal", "the node failed to handle the request");
    }
    if (this.#body?.state !== "stalled") return reply;
    return failure(408, "RequestTimeout", `no more of the body arrived for ${limits.idleTimeoutMs} ms: send it again`);
  }

  read(): Promise<Uint8Array | undefined> {
    this.#body ??= new RequestBody(this.#incoming, this.#options.limits);
    return this.#body.read();
  }

  /** Reads nothing until the handler does. */
  toWeb(): Request {
    const { method, signal } = this;
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      const chunk = await this.read();
      if (chunk === undefined) controller.close();
      else controller.enqueue(chunk);
    };
    const body = method === "GET" || method === "HEAD" ? null : new ReadableStream({ pull }, { highWaterMark: 0 });
    const headers = [...this.headers.values];
    this.#request ??= new Request(this.url, { method, headers, body, duplex: "half", signal } as RequestInit);
    return this.#request;
  }

  async #write({ status, headers, cookies = [], body }: HttpReply): Promise<void> {
    const outgoing = this.#outgoing;
    const head: OutgoingHttpHeaders = cookies.length === 0 ? headers : { ...headers, "set-cookie": cookies };
    if (typeof body === "string" || body instanceof Uint8Array) {
      const length = Buffer.byteLength(body);
      head["content-length"] = `${length}`;
      outgoing.writeHead(status, head);
      if (length <= ONE_WRITE_BYTES) return void outgoing.end(body);
      await this.#writeInPieces(typeof body === "string" ? Buffer.from(body) : body);
    } else {
      outgoing.writeHead(status, head);
      if (body !== null) await this.#writeStream(body.getReader());
    }
    outgoing.end();
  }

  async #writeStream(reader: Reader): Promise<void> {
    const cancel = (): void => void reader.cancel().catch(() => {});
    if (this.isAborted) cancel();
    this.signal.addEventListener("abort", cancel);
    while (await this.#writeNextChunk(reader));
  }

  /**
   * Returns `false` at the end. This is a method of its own so that an idle stream does not keep its last chunk alive.
   */
  async #writeNextChunk(reader: Reader): Promise<boolean> {
    const { done, value } = await reader.read();
    if (!done) await this.#writeInPieces(value!);
    return !done;
  }

  async #writeInPieces(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length && !this.#socket.destroyed; at += PIECE_BYTES)
      if (!this.#outgoing.write(bytes.subarray(at, at + PIECE_BYTES))) await this.#drained(bytes.length);
  }

  async #drained(heldBytes: number): Promise<void> {
    const { limits } = this.#options;
    const { signal } = this;
    // A reader that keeps up drains within this iteration of the event loop, and must not evict others or be evicted.
    const stalled = setTimeout(() => {
      isCounted = true;
      limits.awaitProgress(this.#socket);
      limits.buffers.hold(this.#socket, heldBytes);
    }, 0);
    let isCounted = false;
    await new Promise<void>((resolve) => {
      const done = (): void => {
        signal.removeEventListener("abort", done);
        resolve();
      };
      this.#outgoing.once("drain", done);
      signal.addEventListener("abort", done);
      if (signal.aborted) done();
    });
    clearTimeout(stalled);
    limits.stopWaiting(this.#socket);
    if (isCounted) limits.buffers.release(this.#socket, heldBytes);
  }
}
