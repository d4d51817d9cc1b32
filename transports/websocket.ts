/**
 * The WebSocket transport: binary frames between Node, Bun, Deno and browsers. Any of them dials, a browser where its
 * page's origin is allowed; Node, Bun and Deno listen.
 *
 * @example
 * ```ts
 * import { webSocket } from "viewstamp/transports/websocket";
 *
 * const transport = webSocket();
 * const listener = await transport.listen("ws://127.0.0.1:0", () => handler);
 * const connection = transport.dial(listener.url, handler);
 * ```
 * @module
 */
import WebSocket from "isomorphic-ws";
import { ViewstampError } from "../src/protocol/errors.ts";
import {
  type Connection,
  type ConnectionHandler,
  type Listener,
  MAX_FRAME_BYTES,
  type Transport,
} from "../src/protocol/transport.ts";

export type {
  Closed,
  Connection,
  ConnectionHandler,
  HandshakeLimits,
  Listener,
  ListenOptions,
  Transport,
} from "../src/protocol/transport.ts";

import { isOrigin, parseAddress } from "./websocket-address.ts";
import { type Limits, WebSocketConnection } from "./websocket-connection.ts";

/** Options of {@link webSocket}. */
export interface WebSocketOptions {
  /**
   * A dial that has not opened after this many milliseconds has failed.
   * @default 2_000
   */
  readonly dialTimeoutMs?: number;
  /**
   * How long, in milliseconds, a connection that is being closed may take to deliver what is queued.
   * @default 2_000
   */
  readonly closeTimeoutMs?: number;
  /**
   * A listener asks each connection for a life sign about this often, in milliseconds, and ends those that have left three
   * questions unanswered: a machine that loses power says no goodbye.
   * @default 30_000
   */
  readonly probeMs?: number;
  /**
   * The web pages that a listener takes connections from, by origin: `["https://app.example"]`; `"*"` is any. Browsers let
   * every page dial every address that they reach, loopback too. What runs on Node, Bun or Deno sends no origin, and is taken.
   * @default []
   */
  readonly origins?: readonly string[];
}

/**
 * A transport over WebSockets. Addresses are `ws://host:port`, optionally with a path; IPv6 addresses are written in
 * brackets. Port 0 listens on any free port.
 *
 * @example
 * ```ts
 * const transport = webSocket({ dialTimeoutMs: 500 });
 * ```
 * @throws {ViewstampError} `InvalidOptions`
 */
export function webSocket(options: WebSocketOptions = {}): Transport {
  const { origins = [], ...limits } = options;
  return new WebSocketTransport(limitsFrom(limits), checkedOrigins(origins));
}

const defaults: Limits = {
  dialTimeoutMs: 2_000,
  closeTimeoutMs: 2_000,
  probeMs: 30_000,
};

/** Larger delays overflow the timers of every runtime, which then fire at once. */
const longestTimeoutMs = 2 ** 31 - 1;

const bounds: Readonly<Record<keyof Limits, readonly [least: number, most: number]>> = {
  dialTimeoutMs: [1, longestTimeoutMs],
  closeTimeoutMs: [1, longestTimeoutMs],
  probeMs: [1, longestTimeoutMs],
};

function limitsFrom(options: Partial<Limits>): Limits {
  const limits = { ...defaults };
  for (const [name, value] of Object.entries(options)) {
    if (!isLimit(name))
      throw invalid(`webSocket has no option ${name}; it has ${Object.keys(bounds).join(", ")}, origins`);
    if (value === undefined) continue;
    const [least, most] = bounds[name];
    if (!Number.isInteger(value) || value < least || value > most) {
      throw invalid(`${name} must be a whole number from ${least} to ${most}, not ${String(value)}`);
    }
    limits[name] = value;
  }
  return limits;
}

function isLimit(name: string): name is keyof Limits {
  return Object.hasOwn(bounds, name);
}

function checkedOrigins(origins: readonly string[]): ReadonlySet<string> {
  const example = 'such as "https://app.example"';
  if (!Array.isArray(origins)) throw invalid(`origins must be a list of origins ${example}, not ${String(origins)}`);
  const wrong = origins.findIndex((origin) => origin !== "*" && !isOrigin(origin));
  if (wrong === -1) return new Set(origins);
  throw invalid(
    `origins holds "${String(origins[wrong])}": write each as browsers send it, ${example}, or "*" for any`,
  );
}

function invalid(message: string): ViewstampError {
  return new ViewstampError("InvalidOptions", message);
}

class WebSocketTransport implements Transport {
  readonly #limits: Limits;
  readonly #origins: ReadonlySet<string>;

  constructor(limits: Limits, origins: ReadonlySet<string>) {
    this.#limits = limits;
    this.#origins = origins;
  }

  dial(url: string, handler: ConnectionHandler): Connection {
    const connection = new WebSocketConnection(this.#limits, () => handler);
    connection.dial(() => {
      const refusal = this.refusal(url);
      if (refusal !== undefined) throw invalid(refusal);
      return connect(url, this.#limits.dialTimeoutMs);
    });
    return connection;
  }

  refusal(url: string): string | undefined {
    const address = parseAddress(url);
    if (address !== undefined && address.port !== 0) return undefined;
    const tls = /^wss:/i.test(url) ? "; webSocket() speaks no TLS" : "";
    return `not an address of the form ws://host:port${tls}: ${url}`;
  }

  async listen(url: string, accept: (connection: Connection) => ConnectionHandler): Promise<Listener> {
    const address = parseAddress(url);
    if (address === undefined) throw invalid(`listen at an address of the form ws://host:port, not at ${url}`);
    // Loaded when needed: a client's bundle has no use for a server.
    const { listen } = await import("./websocket-listener.ts");
    return listen(address, accept, this.#limits, this.#origins);
  }
}

function connect(url: string, dialTimeoutMs: number): WebSocket {
  const options = {
    perMessageDeflate: false,
    maxPayload: MAX_FRAME_BYTES,
    // So long the first address of a name may take before the next is tried: less than it takes a node to be suspected.
    autoSelectFamilyAttemptTimeout: Math.max(10, Math.min(400, Math.floor(dialTimeoutMs / 2))),
  };
  // A browser's WebSocket takes no options; it never compresses unless the listener asks for it.
  return "terminate" in WebSocket.prototype ? new WebSocket(url, options) : new WebSocket(url);
}
