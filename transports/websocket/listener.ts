/**
 * The listening side of the WebSocket transport, for Node, Bun and Deno. Peers, clients and plain HTTP share one port.
 * A TCP server accepts the sockets and hands them to the HTTP server, so the handshake limits apply before TLS and HTTP
 * begin.
 * @module
 */
import type { AddressInfo, Socket } from "node:net";
import { invalidOption } from "../../src/kernel/protocol/option-checks.ts";
import type { Connection, ConnectionHandler, Listener, ListenOptions } from "../../src/kernel/protocol/transport.ts";
import { builtin } from "../builtin.ts";
import { ADDRESS_FORM, formatAddress, parseAddress } from "./address.ts";
import { attach } from "./attach.ts";
import { bind, boundAddress } from "./bind.ts";
import { requestListener } from "./http.ts";
import { SocketLimits } from "./limits.ts";
import type { Settings } from "./options.ts";
import { serverTls } from "./tls.ts";
import { type UpgradeChoice, Upgrades, wantsWebSocket } from "./upgrades.ts";

/** Enough for a credential and a browser's cookies. */
const MAX_HEADER_BYTES = 16 * 1024;
const CERTIFICATE_CHECK_MS = 60_000;

/** @throws {ViewstampError} `AddressInUse`, or `InvalidOptions` for an address that this machine cannot listen at */
export async function listen(
  url: string,
  accept: (connection: Connection) => ConnectionHandler,
  settings: Settings,
  options: ListenOptions,
): Promise<Listener> {
  const address = parseAddress(url);
  if (address === undefined)
    throw invalidOption("listen", `cannot listen at ${url}: use an address of the form ${ADDRESS_FORM}`);
  if (settings.server !== undefined) return attach(address, accept, settings, options);
  const { warn = () => {} } = options;
  const tls = address.isSecure ? serverTls(url, settings, warn) : undefined;
  if (!address.isSecure && settings.firstTls.cert !== undefined)
    throw invalidOption("tls", `${url} is not encrypted, so the TLS certificate would go unused: write wss://`);

  const limits = new SocketLimits(options, settings.limits.idleTimeoutMs);
  const upgrades = new Upgrades({ ...options, path: address.path, settings, accept, limits });
  const respond = requestListener(options, { scheme: address.isSecure ? "https" : "http", limits, ownsSockets: true });
  const http = builtin("http").createServer({ maxHeaderSize: MAX_HEADER_BYTES }, respond);
  // Deno closes each connection after its first response unless the server claims to listen.
  Object.defineProperty(http, "listening", { value: true });
  // These would end a request that still makes progress. `limits` has the deadlines.
  http.headersTimeout = 0;
  http.requestTimeout = 0;
  (http as typeof http & UpgradeChoice).shouldUpgradeCallback = wantsWebSocket;
  http.on("upgrade", (request, socket, head) => upgrades.handle(request, socket, head));
  // Tells HTTP clients, in the Keep-Alive header, how long an idle socket stays open.
  http.keepAliveTimeout = limits.idleTimeoutMs;

  const sockets = new Set<Socket>();
  const server = builtin("net").createServer({ noDelay: true, allowHalfOpen: true }, (tcp) => {
    const socket = tls?.wrap(tcp.on("error", () => {})) ?? tcp;
    sockets.add(socket);
    limits.awaitHandshake(socket);
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      sockets.delete(socket);
      limits.closed(socket);
    });
    http.emit("connection", socket);
  });
  await bind(server, address, options);
  // A failed accept concerns one dialer. The listener goes on.
  server.on("error", () => {});

  tls?.check();
  const certificateChecks = tls && setInterval(tls.check, CERTIFICATE_CHECK_MS);

  let closed: Promise<void> | undefined;
  const close = (): Promise<void> =>
    new Promise((resolve) => {
      server.close(() => resolve());
      clearInterval(certificateChecks);
      upgrades.close();
      for (const socket of sockets) socket.destroy();
    });
  return {
    url: formatAddress({ ...address, port: (server.address() as AddressInfo).port }),
    bound: boundAddress(server),
    certificate: tls?.check,
    close: () => {
      closed ??= close();
      return closed;
    },
  };
}
