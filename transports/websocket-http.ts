/**
 * Answers the plain HTTP requests on a listener's port with a `fetch` handler. The adapters on npm import Node's modules
 * statically, which would break every browser bundle that contains this transport.
 * @module
 */
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import type { ListenOptions } from "../src/protocol/transport.ts";
import type { PendingSockets } from "./websocket-pending.ts";

type Fetch = NonNullable<ListenOptions["fetch"]>;

/** The URL parser would resolve it, so a key such as `users/../admin` would address another key. */
const DOT_SEGMENT = /^[^?]*\/(?:\.|%2e){1,2}(?:[/?]|$)/i;
const HAS_DOT_SEGMENT = 'a path cannot have the segment "." or "..": pass such a name as ?key= or ?name=';

/**
 * A socket counts as pending whenever the node waits for the client: for a request, for the rest of its body, or for room
 * to write. While the client waits for the handler, there is no deadline. Unless the node `ownsSockets`, an idle socket is
 * left to the server that accepted it.
 */
export function requestListener(
  fetch: Fetch,
  scheme: string,
  pending: PendingSockets,
  ownsSockets: boolean,
): RequestListener {
  return (incoming, outgoing) => {
    // A pipelined request has no socket until the responses before it are written. Its handler starts then.
    if (outgoing.socket === null) outgoing.once("socket", () => queueMicrotask(run));
    else run();

    function run(): void {
      const { socket } = incoming;
      new Exchange(incoming, outgoing, pending).run(fetch, scheme, ownsSockets).catch(() => socket.destroy());
    }
  };
}

export function upgradeRequired(): Response {
  const headers = { Connection: "close", Upgrade: "websocket", "Content-Type": "text/plain" };
  return new Response("This is a viewstamp node. Connect to it with a WebSocket.\n", { status: 426, headers });
}

function failure(status: number, code: string, message: string): Response {
  return Response.json({ code, message }, { status });
}

/** One request and its response. */
class Exchange {
  readonly #incoming: IncomingMessage;
  readonly #outgoing: ServerResponse;
  readonly #socket: Duplex;
  readonly #pending: PendingSockets;
  readonly #gone = new AbortController();

  constructor(incoming: IncomingMessage, outgoing: ServerResponse, pending: PendingSockets) {
    this.#incoming = incoming;
    this.#outgoing = outgoing;
    this.#socket = incoming.socket;
    this.#pending = pending;
  }

  async run(fetch: Fetch, scheme: string, ownsSocket: boolean): Promise<void> {
    const abort = (): void => this.#gone.abort();
    this.#socket.once("close", abort);
    if (this.#socket.destroyed) abort();
    this.#pending.delete(this.#socket);
    try {
      await this.#write(await this.#respond(fetch, scheme));
    } finally {
      this.#socket.off("close", abort);
      if (ownsSocket) this.#pending.add(this.#socket);
      else this.#pending.delete(this.#socket);
    }
  }

  async #respond(fetch: Fetch, scheme: string): Promise<Response> {
    if (DOT_SEGMENT.test(this.#incoming.url ?? "")) return failure(400, "InvalidInput", HAS_DOT_SEGMENT);
    const request = this.#request(scheme);
    if (request === undefined) return failure(400, "InvalidInput", "the request is not valid HTTP");
    try {
      return await fetch(request);
    } catch {
      return failure(500, "Internal", "the node failed to handle the request");
    }
  }

  #request(scheme: string): Request | undefined {
    const { method = "GET", url = "/", headers, rawHeaders } = this.#incoming;
    const { host = "localhost" } = headers;
    // Otherwise the Host header could change the path.
    if (!url.startsWith("/") || !/^[\w.:[\]-]+$/.test(host)) return undefined;
    const pairs = rawHeaders.flatMap((name, at): [string, string][] => (at % 2 ? [] : [[name, rawHeaders[at + 1]!]]));
    const body = method === "GET" || method === "HEAD" ? null : this.#body();
    const init = { method, headers: pairs, body, duplex: "half", signal: this.#gone.signal };
    try {
      // The URL parser would turn a backslash into a slash and cut at "#", and so address another key.
      return new Request(`${scheme}://${host}${url.replace(/[\\#]/g, encodeURIComponent)}`, init);
    } catch {
      return undefined;
    }
  }

  /** Reads nothing until the handler does. The whole body has one deadline, from the first read on. */
  #body(): ReadableStream<Uint8Array> {
    let chunks: AsyncIterator<Uint8Array> | undefined;
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      if (chunks === undefined) this.#pending.add(this.#socket);
      chunks ??= this.#incoming[Symbol.asyncIterator]();
      const { done, value } = await chunks.next();
      if (!done) return controller.enqueue(value);
      if (!this.#outgoing.writableEnded) this.#pending.delete(this.#socket);
      controller.close();
    };
    return new ReadableStream({ pull }, { highWaterMark: 0 });
  }

  async #write({ status, headers, body }: Response): Promise<void> {
    const outgoing = this.#outgoing;
    const { signal } = this.#gone;
    outgoing.statusCode = status;
    headers.forEach((value, name) => void outgoing.appendHeader(name, value));
    if (body !== null) {
      const reader = body.getReader();
      const cancel = (): void => void reader.cancel().catch(() => {});
      if (signal.aborted) cancel();
      signal.addEventListener("abort", cancel);
      for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
        if (!outgoing.write(chunk.value)) await this.#drained();
      }
    }
    outgoing.end();
  }

  #drained(): Promise<void> {
    const { signal } = this.#gone;
    this.#pending.add(this.#socket);
    return new Promise((resolve) => {
      const done = (): void => {
        this.#pending.delete(this.#socket);
        signal.removeEventListener("abort", done);
        resolve();
      };
      this.#outgoing.once("drain", done);
      signal.addEventListener("abort", done);
      if (signal.aborted) done();
    });
  }
}
