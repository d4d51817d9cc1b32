/**
 * Turns HTTP upgrade requests into connections. It does not depend on who owns the HTTP server.
 * @module
 */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { type WebSocket, WebSocketServer } from "ws";
import { type Connection, type ConnectionHandler, MAX_FRAME_BYTES } from "../src/protocol/transport.ts";
import { admitsOrigin } from "./websocket-address.ts";
import { WebSocketConnection } from "./websocket-connection.ts";
import type { Settings } from "./websocket-options.ts";
import type { PendingSockets } from "./websocket-pending.ts";

export interface UpgradeOptions {
  readonly path: string;
  readonly settings: Settings;
  readonly accept: (connection: Connection) => ConnectionHandler;
  readonly pending: PendingSockets;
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
    if (refusal !== undefined) socket.once("finish", () => socket.destroy()).end(refusal);
    else this.#webSockets.handleUpgrade(request, socket, head, (webSocket) => this.#take(webSocket, request));
  }

  close(): void {
    for (const connection of this.#connections) connection.close("the listener was closed", true);
  }

  #refusal({ url = "/", headers: { origin } }: IncomingMessage): string | undefined {
    if (origin !== undefined && !admitsOrigin(this.#options.settings.origins, origin)) return FORBIDDEN;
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

const NOT_FOUND = answer("404 Not Found", "");
const FORBIDDEN = answer(
  "403 Forbidden",
  "This viewstamp node does not admit this web page. List its origin in webSocket({ origins }) or viewstamp serve --origins.\n",
);

function answer(status: string, text: string): string {
  const type = "Content-Type: text/plain\r\n";
  return `HTTP/1.1 ${status}\r\nConnection: close\r\n${type}Content-Length: ${text.length}\r\n\r\n${text}`;
}
