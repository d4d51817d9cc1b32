/**
 * Defines the plain objects in which a node's HTTP routes get requests and give replies. On Node, a web `Request` and
 * `Response`, with their streams and signal, would cost several times as much as the call that they carry.
 * @module
 */

/** An HTTP request, as the routes take it. */
export interface HttpRequest {
  /** In upper case. */
  readonly method: string;
  /** The whole address, as a `Request` has it. */
  readonly url: string;
  /** Names are matched in any case, and listed in lower case. */
  readonly headers: Pick<Headers, "get" | "has"> & { keys(): Iterable<string> };
  /** True if the body reads as empty because `Content-Length` is missing, although the caller may have sent a body. */
  readonly lacksLength?: boolean;
  /** The total length of the headers' values. */
  readonly headerBytes: number;
  /** Whether the caller has disconnected. Unlike `signal`, it creates no object. */
  readonly isAborted: boolean;
  /** Aborts when the caller disconnects. */
  readonly signal: AbortSignal;
  /** Resolves to the next chunk of the body, or to `undefined` at its end. */
  read(): Promise<Uint8Array | undefined>;
  /** The same request for a `fetch` handler. The body can be read only through one of the two. */
  toWeb(): Request;
}

/** The answer to an `HttpRequest`. */
export interface HttpReply {
  /** The HTTP status. */
  readonly status: number;
  /** The names are in lower case. */
  readonly headers: Record<string, string>;
  /** The values of `Set-Cookie`, the one header whose repeats cannot be joined. */
  readonly cookies?: string[];
  /** Text is sent as UTF-8. A stream must be cancelled if the caller disconnects. */
  readonly body: string | Uint8Array | ReadableStream<Uint8Array> | null;
}

/** Answers one request. */
export type HttpHandler = (request: HttpRequest) => Promise<HttpReply>;

/**
 * Maps a `fetch` handler to its equivalent `HttpHandler`. The key is the function itself, so a transport that replaces
 * `fetch` with a wrapper, for example to guard it, is never bypassed.
 */
export const plainForms: WeakMap<object, HttpHandler> = new WeakMap();

/** A longer reply is encoded at once, so that it waits for its socket off the heap, where the listener counts it. */
const MAX_TEXT_LENGTH = 16 * 1024;

export function jsonReply(value: unknown, headers: Readonly<Record<string, string>> = {}, status = 200): HttpReply {
  const text = JSON.stringify(value);
  const body = text.length > MAX_TEXT_LENGTH ? new TextEncoder().encode(text) : text;
  return { status, headers: { "content-type": "application/json", ...headers }, body };
}

export function replyOf({ status, headers, body }: Response): HttpReply {
  return { status, headers: Object.fromEntries(headers), cookies: headers.getSetCookie(), body };
}
