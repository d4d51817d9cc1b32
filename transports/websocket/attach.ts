/**
 * Listens on the user's own HTTP server, under the path of an address.
 * @module
 */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import type { Duplex } from "node:stream";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { invalidOption } from "../../src/kernel/protocol/option-checks.ts";
import type { Connection, ConnectionHandler, Listener, ListenOptions } from "../../src/kernel/protocol/transport.ts";
import { type Address, formatAddress } from "./address.ts";
import { boundAddress } from "./bind.ts";
import { requestListener, targetOf } from "./http.ts";
import { SocketLimits } from "./limits.ts";
import type { Settings } from "./options.ts";
import { type UpgradeChoice, Upgrades, wantsWebSocket } from "./upgrades.ts";

interface Mount {
  readonly upgrades: Upgrades;
  readonly respond: (request: IncomingMessage, response: ServerResponse) => void;
}

/** The listeners on each server, by path. */
const mountsByServer = new WeakMap<Server, Map<string, Mount>>();

/** @throws {ViewstampError} `AddressInUse`, or `InvalidOptions` if the address has port 0 and the server no port yet */
export function attach(
  address: Address,
  accept: (connection: Connection) => ConnectionHandler,
  settings: Settings,
  options: ListenOptions,
): Listener {
  const server = settings.server as Server;
  const { path } = address;
  const port = address.port || (server.address() as AddressInfo | null)?.port;
  if (port === undefined)
    throw invalidOption(
      "listen",
      `${formatAddress(address)} has port 0, but the server has no port yet: wait until it listens`,
    );
  const mounts = mountsOf(server);
  if (mounts.has(path))
    throw new ViewstampError("AddressInUse", `another replica uses the path ${path} of this server: choose another`);

  const limits = new SocketLimits(options, settings.limits.idleTimeoutMs);
  // The application's listener may serve only paths of its own, so the warning waits for a socket that was turned away.
  let mayWarn = path === "/";
  const turnedAway = (): void => {
    if (!mayWarn || mounts.get(path) !== mount || !hasUsersListener(server)) return;
    mayWarn = false;
    options.warn?.(
      "this node takes every WebSocket at the root of the application's server, and one of them was not accepted as a " +
        "viewstamp client. If the application's own WebSockets use the root, they get no answer: give them a path, " +
        `or give the node one, as in ${formatAddress({ ...address, port, path: "/viewstamp" })}`,
    );
  };
  const upgrades = new Upgrades({ ...options, path, settings, accept, limits, turnedAway });
  const scheme = address.isSecure ? "https" : "http";
  const mount: Mount = { upgrades, respond: requestListener(options, { scheme, limits, ownsSockets: false }) };
  mounts.set(path, mount);
  // A server reports upgrades only while it has a listener for them.
  const listener = (): void => {};
  ownListeners.add(listener);
  server.on("upgrade", listener);
  return {
    url: formatAddress({ ...address, port }),
    bound: boundAddress(server),
    async close() {
      if (mounts.get(path) === mount) mounts.delete(path);
      server.off("upgrade", listener);
      upgrades.close();
    },
  };
}

const ownListeners = new WeakSet<object>();

/**
 * Intercepts `emit`, because a listener cannot keep an event from other listeners, and those would answer too. The
 * interception stays when the last replica has gone, since other code may have wrapped it meanwhile. It then passes
 * everything on.
 */
function mountsOf(server: Server): Map<string, Mount> {
  const known = mountsByServer.get(server);
  if (known !== undefined) return known;
  const mounts = new Map<string, Mount>();
  mountsByServer.set(server, mounts);
  const choice = server as Server & UpgradeChoice;
  const { shouldUpgradeCallback: usual } = choice;
  choice.shouldUpgradeCallback = (request) =>
    upgradeMount(mounts, request) !== undefined ||
    (isUsersUpgrade(server, mounts, request) && usual.call(server, request));
  const emit = server.emit as (event: string, ...args: unknown[]) => boolean;
  server.emit = (event: string, ...args: unknown[]): boolean => {
    const isTaken =
      (event === "request" && takeRequest(mounts, ...(args as [IncomingMessage, ServerResponse]))) ||
      (event === "upgrade" && takeUpgrade(server, mounts, ...(args as [IncomingMessage, Duplex, Buffer])));
    return isTaken || emit.call(server, event, ...args);
  };
  return mounts;
}

function takeRequest(mounts: Map<string, Mount>, request: IncomingMessage, response: ServerResponse): boolean {
  const mount = mountAbove(mounts, request);
  mount?.respond(request, response);
  return mount !== undefined;
}

function takeUpgrade(
  server: Server,
  mounts: Map<string, Mount>,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): boolean {
  const mount = upgradeMount(mounts, request);
  if (mount !== undefined) {
    socket.on("error", () => socket.destroy());
    mount.upgrades.handle(request, socket, head);
    return true;
  }
  if (hasUsersListener(server)) return false;
  // The application has replaced the server's choice. This is what the server would do if it had no upgrade listener.
  socket.destroy();
  return true;
}

function upgradeMount(mounts: Map<string, Mount>, request: IncomingMessage): Mount | undefined {
  const { path } = targetOf(request);
  return wantsWebSocket(request) ? (mounts.get(path) ?? mounts.get(path.replace(/(?<=[^/])\/$/, ""))) : undefined;
}

function isUsersUpgrade(server: Server, mounts: Map<string, Mount>, request: IncomingMessage): boolean {
  return hasUsersListener(server) && mountAbove(mounts, request) === undefined;
}

function hasUsersListener(server: Server): boolean {
  return server.listeners("upgrade").some((listener) => !ownListeners.has(listener));
}

/** The root is never taken: it would hide all of the user's routes. */
function mountAbove(mounts: Map<string, Mount>, request: IncomingMessage): Mount | undefined {
  const wanted = `${targetOf(request).path}/`;
  const paths = [...mounts.keys()].filter((path) => path !== "/" && wanted.startsWith(path.replace(/\/?$/, "/")));
  return mounts.get(paths.sort().at(-1) ?? "");
}
