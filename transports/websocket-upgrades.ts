/**
 * Turns HTTP upgrade requests into connections. It does not depend on who owns the HTTP server.
 * @module
 */
import type { EventEmitter } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import {
  type Connection,
  type ConnectionHandler,
  type ListenOptions,
  MAX_FRAME_BYTES,
} from "../src/protocol/transport.ts";
import { admitsOrigin } from "./websocket-address.ts";
import { WebSocketConnection } from "./websocket-connection.ts";
import type { Settings } from "./websocket-options.ts";
import type { PendingSockets } from "./websocket-pending.ts";

export interface UpgradeOptions {
  readonly path: string;
  readonly settings: Settings;
  readonly accept: (connection: Connection) => ConnectionHandler;
  readonly pending: PendingSockets;
  readonly admitsOrigin: ListenOptions["admitsOrigin"];
  /** The most bytes that a connection may send before `handshakeDone`. */
  readonly maxHandshakeBytes: number;
}

export class Upgrades {
  readonly #options: UpgradeOptions;
  readonly #connections = new Set<WebSocketConnection>();
  readonly #webSockets = new WebSocketServer({
    noServer: true,
    clientTracking: false,
    perMessageDeflate: false,
    maxPayload: MAX_FRAME_BYTES,
  });

  constructor(options: UpgradeOptions) {
    this.#options = options;
  }

  handle(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const refusal = this.#refusal(request);
    // The deadline of a socket that this listener has accepted is running already.
    if (!this.#options.pending.has(socket)) {
      this.#options.pending.add(socket);
      socket.once("close", () => this.#options.pending.delete(socket));
    }
    if (refusal !== undefined) socket.once("finish", () => socket.destroy()).end(refusal);
    else this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => this.#take(webSocket, request));
  }

  close(): void {
    for (const connection of this.#connections) connection.close("the listener was closed", true);
  }

  #refusal({ url = "/", headers: { origin, host = "" } }: IncomingMessage): string | undefined {
    const isListed = origin === undefined || admitsOrigin(this.#options.settings.origins, origin);
    if (!isListed && this.#options.admitsOrigin?.(origin, host) !== true) return FORBIDDEN;
    return url.split("?", 1)[0] === this.#options.path ? undefined : NOT_FOUND;
  }

  #take(webSocket: WebSocket, { socket }: IncomingMessage): void {
    const { settings, accept, pending, maxHandshakeBytes } = this.#options;
    let bytes = 0;
    const count = (chunk: Uint8Array): void => {
      bytes += chunk.byteLength;
      if (bytes > maxHandshakeBytes) connection.close(`the handshake is larger than ${maxHandshakeBytes} bytes`, true);
    };
    // Counting on the socket, ahead of the WebSocket parser, also catches a large frame that is never completed.
    socket.prependListener("data", count);
    const connection: WebSocketConnection = new WebSocketConnection(settings.limits, accept, {
      remoteAddress: socket.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, ""),
      handshakeDone: () => {
        socket.off("data", count);
        pending.delete(socket);
      },
      ended: () => this.#connections.delete(connection),
    });
    this.#connections.add(connection);
    connection.take(webSocket);
  }
}

export function wantsWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === "websocket";
}

/**
 * Bun, Deno and newer versions of Node ask this whether a request that offers an upgrade is one. Java's HTTP client and
 * `curl --http2` offer HTTP/2 with every request, and expect a plain answer from a server that lacks it.
 */
export interface UpgradeChoice {
  shouldUpgradeCallback?: (request: IncomingMessage) => boolean;
}

/** For versions of Node without `UpgradeChoice`: makes a server read an upgrade request again as a plain one. */
export function declineUpgrade(server: EventEmitter, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  const { method, url, httpVersion, rawHeaders } = request;
  const headers = rawHeaders.flatMap((name, at) =>
    at % 2 === 1 || name.toLowerCase() === "upgrade" ? [] : `${name}: ${rawHeaders[at + 1]}\r\n`,
  );
  const text = `${method} ${url} HTTP/${httpVersion}\r\n${headers.join("")}\r\n`;
  if (head.length > 0) socket.unshift(head);
  socket.unshift(text, "latin1");
  server.emit(server.listenerCount("secureConnection") > 0 ? "secureConnection" : "connection", socket);
}

const NOT_FOUND = answer("404 Not Found", "");
const FORBIDDEN = answer(
  "403 Forbidden",
  "This viewstamp node does not admit this web page. List its origin in webSocket({ origins }) or viewstamp serve --origins.\n",
);

function answer(status: string, text: string): string {
  const type = "Content-Type: text/plain\r\n";
  return `HTTP/1.1 ${status}\r\nConnection: close\r\n${type}Content-Length: ${text.length}\r\n\r\n${text}`;
}
