/**
 * Turns HTTP upgrade requests into connections. It works on the listener's own server and on the application's.
 * @module
 */
import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
// biome-ignore lint/suspicious/noTsIgnore: it is an error only where the sources are installed, without @types/ws
// @ts-ignore
import { type WebSocket, WebSocketServer } from "ws";
import { decodeHello } from "../../src/kernel/protocol/codec/hello-codec.ts";
import {
  type Connection,
  type ConnectionHandler,
  type ListenOptions,
  MAX_FRAME_BYTES,
} from "../../src/kernel/protocol/transport.ts";
import { unlessThrown } from "../../src/kernel/util/unless-thrown.ts";
import { admitsOrigin } from "./address.ts";
import { WebSocketConnection } from "./connection.ts";
import { targetOf } from "./http.ts";
import type { BufferBudget, SocketLimits } from "./limits.ts";
import type { Settings } from "./options.ts";

const MAX_FRAME_HEADER_BYTES = 14;

export interface UpgradeOptions extends ListenOptions {
  readonly path: string;
  readonly settings: Settings;
  readonly accept: (connection: Connection) => ConnectionHandler;
  readonly limits: SocketLimits;
  /**
   * Called for each socket that is refused, stays silent, or begins with anything but a hello. A handshake that merely
   * ends early does not count, because healthy nodes and clients abandon dials.
   */
  readonly turnedAway?: () => void;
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
    const { limits, turnedAway } = this.#options;
    limits.awaitHandshake(socket, turnedAway);
    socket.once("close", () => limits.closed(socket));
    if (refusal !== undefined) turnedAway?.();
    if (refusal !== undefined) socket.once("finish", () => socket.destroy()).end(refusal);
    else
      this.#webSockets.handleUpgrade(request, socket, head, (webSocket: WebSocket) => this.#take(webSocket, request));
  }

  close(): void {
    for (const connection of this.#connections) connection.close("the listener was closed", true);
  }

  #refusal(request: IncomingMessage): string | undefined {
    const { origin } = request.headers;
    const { host, path } = targetOf(request);
    const refusal = this.#options.upgradeRefusal?.(host, Object.keys(request.headers));
    if (refusal !== undefined) return answer("403 Forbidden", `${refusal}\n`);
    const isListed = origin === undefined || admitsOrigin(this.#options.settings.origins, origin);
    if (!isListed && this.#options.admitsOrigin?.(origin, host) !== true) return FORBIDDEN;
    return path === this.#options.path || path === `${this.#options.path}/` ? undefined : NOT_FOUND;
  }

  #take(webSocket: WebSocket, { socket }: IncomingMessage): void {
    const { settings, accept, limits, handshake, turnedAway } = this.#options;
    const maxHandshakeBytes = handshake?.maxBytes ?? Number.POSITIVE_INFINITY;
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
        limits.stopWaiting(socket);
      },
      ended: () => this.#connections.delete(connection),
    });
    if (turnedAway) webSocket.once("message", (data: Buffer) => unlessThrown(() => decodeHello(data)) ?? turnedAway());
    countIncompleteFrames(webSocket, socket, limits.buffers);
    this.#connections.add(connection);
    connection.take(webSocket);
  }
}

/** `ws` does not reveal how much it has buffered, so this subtracts the messages from the bytes that have arrived. */
function countIncompleteFrames(webSocket: WebSocket, socket: Duplex, buffers: BufferBudget): void {
  let held = 0;
  let delivered = 0;
  const deliver = (data: Buffer): void => {
    delivered += data.length + MAX_FRAME_HEADER_BYTES;
  };
  webSocket.on("message", deliver).on("ping", deliver).on("pong", deliver);
  // This listener runs after that of `ws`, so the messages that the chunk completes have been delivered.
  socket.on("data", ({ length }: Uint8Array) => {
    let added = length;
    if (delivered > 0) {
      added = Math.max(0, Math.min(length, held + length - delivered));
      if (held > 0) buffers.release(socket, held);
      held = 0;
      delivered = 0;
    }
    held += added;
    buffers.hold(socket, added);
  });
}

export function wantsWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === "websocket";
}

/**
 * A server asks this whether a request that offers an upgrade is one. Java's HTTP client and `curl --http2` offer
 * HTTP/2 with every request, and expect a plain answer from a server that lacks it.
 */
export interface UpgradeChoice {
  shouldUpgradeCallback: (request: IncomingMessage) => boolean;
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
