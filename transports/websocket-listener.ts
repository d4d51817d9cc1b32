/**
 * The listening side of the WebSocket transport, for Node, Bun and Deno. Peers, clients and plain HTTP share one port. A TCP
 * server accepts the sockets and hands them to the HTTP server, so the handshake limits apply before TLS and HTTP begin.
 * @module
 */
import type { AddressInfo, Socket } from "node:net";
import type { Connection, ConnectionHandler, Listener, ListenOptions } from "../src/protocol/transport.ts";
import { builtin } from "./builtin.ts";
import { ADDRESS_FORM, formatAddress, parseAddress } from "./websocket-address.ts";
import { attach } from "./websocket-attach.ts";
import { bind } from "./websocket-bind.ts";
import { requestListener, upgradeRequired } from "./websocket-http.ts";
import { invalid, type Settings } from "./websocket-options.ts";
import { PendingSockets } from "./websocket-pending.ts";
import { tlsWrapper } from "./websocket-tls.ts";
import { declineUpgrade, type UpgradeChoice, Upgrades, wantsWebSocket } from "./websocket-upgrades.ts";

/** Enough for a credential and a browser's cookies. */
const MAX_HEADER_BYTES = 16 * 1024;

/** @throws {ViewstampError} `AddressInUse`, or `InvalidOptions` for an address that this machine cannot listen at */
export async function listen(
  url: string,
  accept: (connection: Connection) => ConnectionHandler,
  settings: Settings,
  options: ListenOptions,
): Promise<Listener> {
  const address = parseAddress(url);
  if (address === undefined) throw invalid(`cannot listen at ${url}: use an address of the form ${ADDRESS_FORM}`);
  if (settings.server !== undefined) return attach(address, accept, settings, options);
  const { handshake, admitsOrigin, fetch = upgradeRequired, warn = () => {} } = options;
  const wrap = address.isSecure ? await tlsWrapper(url, settings, warn) : undefined;
  if (!address.isSecure && settings.firstTls.cert !== undefined)
    warn(`the TLS certificate is not used, because ${url} is not encrypted: use wss:// addresses`);

  const pending = new PendingSockets(handshake);
  const maxHandshakeBytes = handshake?.maxBytes ?? Number.POSITIVE_INFINITY;
  const upgrades = new Upgrades({ path: address.path, settings, accept, pending, admitsOrigin, maxHandshakeBytes });
  const respond = requestListener(fetch, address.isSecure ? "https" : "http", pending, true);
  const http = (await builtin("http")).createServer({ maxHeaderSize: MAX_HEADER_BYTES }, respond);
  (http as UpgradeChoice).shouldUpgradeCallback = wantsWebSocket;
  http.on("upgrade", (request, socket, head) => {
    if (wantsWebSocket(request)) upgrades.handle(request, socket, head);
    else declineUpgrade(http, request, socket, head);
  });
  // Tells HTTP clients, in the Keep-Alive header, how long an idle socket stays open.
  if (handshake !== undefined) http.keepAliveTimeout = handshake.timeoutMs;

  const sockets = new Set<Socket>();
  const server = (await builtin("net")).createServer({ noDelay: true, allowHalfOpen: true }, (tcp) => {
    const socket = wrap?.(tcp.on("error", () => {})) ?? tcp;
    sockets.add(socket);
    pending.add(socket);
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      sockets.delete(socket);
      pending.delete(socket);
    });
    http.emit("connection", socket);
  });
  await bind(server, address, options);
  // A failed accept concerns one dialer. The listener goes on.
  server.on("error", () => {});

  let closed: Promise<void> | undefined;
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve());
      upgrades.close();
      for (const socket of sockets) socket.destroy();
    });
  return {
    url: formatAddress({ ...address, port: (server.address() as AddressInfo).port }),
    close: () => {
      closed ??= close();
      return closed;
    },
  };
}
