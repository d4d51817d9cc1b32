/**
 * Connects processes to the node of a directory, without a port (docs/internals/storage.md#a-shared-directory).
 *
 * The socket is outside the directory, because tools that copy or watch files fail on one. Its name derives from the
 * lock. A process that cannot see it, as in another container, asks for a second socket inside the directory.
 *
 * Both ends prove that they may change this very directory: the node sends a nonce, the dialer creates the file that
 * the nonce and the lock name, and the node removes that file.
 *
 * That proof is needed because any local user can connect to an abstract socket, and a copy of the directory has the
 * lock's id too. Each frame follows its length, in four bytes. The dialer names a service: `client` speaks the usual
 * protocol, and `about` is the idle connection by which a process notices the owner's death.
 * @module
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { closeSync, existsSync, openSync, rmSync } from "node:fs";
import { readdir, unlink } from "node:fs/promises";
import { createServer, type Server, Socket } from "node:net";
import { basename, dirname, join } from "node:path";
import process from "node:process";
import type { Connection, ConnectionHandler } from "../../kernel/protocol/transport.ts";
import { currentLock, type LockName } from "../../kernel/storage/file/lock.ts";
import { ownSocketScope } from "../../kernel/storage/file/owner.ts";
import { createSmallFile, giveToUser } from "../../kernel/storage/file/user.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import type { Accept } from "./channel.ts";
import { SocketConnection } from "./socket-connection.ts";

const GREETING_MS = 3000;
/** A younger lock's owner may not be listening yet. A lock's number is the time at which it was taken. */
const STARTED_MS = 1000;
/** A hanging disk must not keep the node from stopping. */
const CLEAN_UP_MS = 1000;
/** A further connection replaces the oldest that has proved nothing. */
const MAX_GREETINGS = 128;
/** macOS allows 103 bytes and Linux 107. Some runtimes cut a longer path without an error. */
const MAX_PATH_BYTES = 103;

function digest({ id }: LockName, text: string): string {
  return createHash("sha256").update(`${id} ${text}`).digest("hex").slice(0, 32);
}

function outerAddress(lock: LockName): string {
  const name = `viewstamp-${digest(lock, "socket")}`;
  if (process.platform === "linux") return `\0${name}`;
  return process.platform === "win32" ? `\\\\.\\pipe\\${name}` : `/tmp/${name}`;
}

function isFile(address: string): boolean {
  return address.startsWith("/");
}

function fileOf(directory: string, { number }: LockName, suffix: string): string {
  return join(directory, `local-${number}-${suffix}`);
}

function proofOf(directory: string, lock: LockName, nonce: string): string {
  return fileOf(directory, lock, digest(lock, `proof ${nonce}`));
}

/** A spelling of `path` that fits a socket's address, and is valid until `user` closes. */
function shortened(path: string, user: Server | Socket): string {
  if (Buffer.byteLength(path) <= MAX_PATH_BYTES) return path;
  const descriptor = openSync(dirname(path), "r");
  user.once("close", () => closeSync(descriptor));
  return `/proc/self/fd/${descriptor}/${basename(path)}`;
}

/** Connects to one of the services of the directory's node. Like any dial it never throws. */
export function dialDirectory(directory: string, service: string, handler: ConnectionHandler): Connection {
  const socket = new Socket();
  let lock: LockName;
  let proof: string | undefined;
  const attempt = (step: () => void): void => {
    try {
      step();
    } catch (error) {
      connection.close((error as Error).message, true);
    }
  };
  const answer = (frame: Uint8Array): void => {
    proof = proofOf(directory, lock, new TextDecoder().decode(frame));
    createSmallFile(proof);
    connection.greet(service);
  };
  // Anyone can listen at a dead owner's address, and its successor removes the proofs that were made for it.
  const verify = (path: string): void => {
    if (existsSync(path) || currentLock(directory)?.id !== lock.id)
      throw new Error("the process that answers does not use this directory");
  };
  // A client's `close` waits for this event, so that the socket does not outlive it.
  const closed: ConnectionHandler["closed"] = (why) =>
    socket.destroyed ? handler.closed(why) : void socket.once("close", () => handler.closed(why));
  const connection: SocketConnection = new SocketConnection(socket, GREETING_MS, {
    received(frame) {
      const path = proof;
      if (path === undefined) return attempt(() => answer(frame));
      attempt(() => verify(path));
      // This does nothing if the attempt has closed the connection.
      connection.open(() => ({ opened: () => handler.opened(), received: (data) => handler.received(data), closed }));
    },
    closed(why) {
      attempt(() => proof && rmSync(proof, { force: true }));
      handler.closed(why);
    },
  });
  attempt(() => {
    const current = currentLock(directory);
    if (current === undefined) throw new Error("no process has the directory open");
    lock = current;
    const wanted = fileOf(directory, lock, "wanted");
    const askForSocket = (): void => void (existsSync(wanted) || createSmallFile(wanted));
    const { sockets = "" } = current.owner;
    // Without `/proc` the scope is a host name, which containers can share. A refusal then shows another network.
    const isGuess = process.platform === "linux" && !sockets.startsWith("net:");
    if (sockets === ownSocketScope() && !(isGuess && existsSync(wanted))) {
      if (isGuess && systemClock.wallNow() - lock.number > STARTED_MS)
        socket.once("error", () => attempt(askForSocket));
      return socket.connect({ path: outerAddress(lock) });
    }
    askForSocket();
    return socket.connect({ path: shortened(fileOf(directory, lock, "socket"), socket) });
  });
  return connection;
}

export interface LocalListenerOptions {
  readonly directory: string;
  readonly lock: LockName;
  readonly services: Readonly<Record<string, Accept>>;
  readonly maxConnections: number;
  readonly warn: (text: string) => void;
}

export class LocalListener {
  readonly #options: LocalListenerOptions;
  readonly #servers: Map<"outer" | "inner", Server> = new Map();
  readonly #connections: Set<Connection> = new Set();
  /** Oldest first. */
  readonly #greeting: Set<Connection> = new Set();

  constructor(options: LocalListenerOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { lock } = this.#options;
    await this.#listen("outer", outerAddress(lock));
    await this.#removeFilesThrough(lock.number - 1);
  }

  /**
   * Opens the socket inside the directory if one of its files, which have these names, asks for that. Also replaces a
   * socket whose file was deleted, as by a cleaner of `/tmp`.
   */
  async answerRequest(names: readonly string[]): Promise<void> {
    const { directory, lock } = this.#options;
    const paths = { outer: outerAddress(lock), inner: fileOf(directory, lock, "socket") };
    const due = [...this.#servers].flatMap(([which, { listening }]) =>
      listening && isFile(paths[which]) && !existsSync(paths[which]) ? [which] : [],
    );
    if (!this.#servers.has("inner") && names.includes(fileOf("", lock, "wanted"))) due.push("inner");
    await Promise.all(due.map((which) => this.#listen(which, paths[which])));
  }

  async close(): Promise<void> {
    for (const server of this.#servers.values()) server.close();
    for (const connection of this.#connections) connection.close("the node has stopped", true);
    await new Promise<void>((resolve) => {
      const timer = systemClock.setTimer(CLEAN_UP_MS, resolve);
      void this.#removeFilesThrough(this.#options.lock.number).finally(timer.cancel).then(resolve);
    });
  }

  /** A node that cannot listen still serves its own process. */
  async #listen(which: "outer" | "inner", path: string): Promise<void> {
    const { directory, warn } = this.#options;
    const server = createServer((socket) => this.#greet(socket));
    this.#servers.get(which)?.close();
    this.#servers.set(which, server);
    await new Promise<void>((resolve, reject) => {
      // Without `exclusive`, a worker of `node:cluster` would have its primary listen.
      server.on("error", reject).listen({ path: shortened(path, server), exclusive: true }, resolve);
      // The callback comes through `nextTick`, which fake timers may hold up.
      if (server.listening) resolve();
    }).catch((error: NodeJS.ErrnoException) => {
      const who = which === "outer" ? "other processes" : "other containers";
      const why = `it cannot open a local socket (${error.code ?? error.message})`;
      warn(
        `${who} cannot reach this node by ${directory}, because ${why}: if they need to, give it a port with listen`,
      );
    });
    if (server.listening && isFile(path)) giveToUser(directory, path);
  }

  #greet(socket: Socket): void {
    const { directory, lock, services, maxConnections } = this.#options;
    const nonce = systemClock.randomId();
    let service: string | undefined;
    const admit = (accept: Accept): void => {
      if (this.#connections.size - this.#greeting.size >= maxConnections) return connection.close("the node is full");
      this.#greeting.delete(connection);
      connection.greet("");
      connection.open(accept);
    };
    const connection: SocketConnection = new SocketConnection(socket, GREETING_MS, {
      received(frame) {
        if (service !== undefined) return connection.close("it sent a frame before it was admitted");
        service = new TextDecoder().decode(frame);
        const accept = Object.hasOwn(services, service) ? services[service] : undefined;
        if (accept === undefined) return connection.close("it asked for an unknown service");
        unlink(proofOf(directory, lock, nonce)).then(
          () => admit(accept),
          () => connection.close("it has not proved that it may use the directory"),
        );
      },
      closed: () => this.#greeting.delete(connection),
    });
    socket.on("close", () => this.#connections.delete(connection));
    this.#connections.add(connection);
    this.#greeting.add(connection);
    const [oldest] = this.#greeting;
    if (this.#greeting.size > MAX_GREETINGS) oldest?.close("too many connections are waiting");
    connection.greet(nonce);
  }

  /** Files of a higher lock belong to a successor. */
  async #removeFilesThrough(number: number): Promise<void> {
    const { directory } = this.#options;
    for (const name of await readdir(directory).catch(() => [])) {
      const [, lock] = /^local-(\d+)-(socket|wanted|[\da-f]{32})$/.exec(name) ?? [];
      if (Number(lock) <= number) await unlink(join(directory, name)).catch(() => {});
    }
  }
}
