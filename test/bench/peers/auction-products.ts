// The servers and clients of auction.ts: viewstamp, and a Durable Object with SQLite storage on workerd.
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { freePorts } from "../../harness/ports.ts";
import { bundle, newDirectory, startServer } from "../servers.ts";
import type { Address } from "./auction-clients.ts";
import { CENTS, LOTS, USERS } from "./auction-machine.mjs";

export interface Started {
  readonly servers: readonly ChildProcess[];
  readonly address: Address;
}

/** The files of the CLI and of the main entry point. */
export interface Build {
  readonly cli: string;
  readonly library: string;
}

export const ownBuild = (): Build => ({ cli: bundle("src/cli/main.ts"), library: bundle("mod.ts") });

export function buildIn(folder: string): Build {
  const { bin, exports } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  return { cli: join(folder, bin.viewstamp), library: join(folder, exports["."].import.default) };
}

export async function startNodes(build: Build, count: number, nodeFlags: readonly string[]): Promise<Started> {
  const library = pathToFileURL(build.library).href;
  const machine = join(newDirectory(), "auction.mjs");
  writeFileSync(
    machine,
    `import * as v from "valibot";
    import * as viewstamp from ${JSON.stringify(library)};
    import { auctionMachine } from ${JSON.stringify(import.meta.resolve("./auction-machine.mjs"))};
    export default auctionMachine(viewstamp, v);`,
  );
  const urls = (await freePorts(count)).map((port) => `ws://127.0.0.1:${port}`);
  const cluster = urls.map((url, n) => `n${n}=${url}`).join();
  const serve = [process.execPath, ...nodeFlags, build.cli, "serve", "--cluster", cluster, "--data", "data"];
  const servers = urls.map((_, n) => startServer([...serve, "--machine", machine, "--id", `n${n}`]));
  return { servers, address: { kind: "viewstamp", urls, library } };
}

/** It pushes each row only to its watchers. Writes without an `await` between them are one synced transaction. */
const OBJECT = `
import { DurableObject } from "cloudflare:workers";
export class Auction extends DurableObject {
  watchers = new Map();
  constructor(ctx, env) {
    super(ctx, env);
    const sql = (this.sql = ctx.storage.sql);
    sql.exec("CREATE TABLE IF NOT EXISTS lots (id TEXT PRIMARY KEY, price INTEGER, leader TEXT, version INTEGER) WITHOUT ROWID");
    sql.exec("CREATE TABLE IF NOT EXISTS wallets (id TEXT PRIMARY KEY, cents INTEGER, version INTEGER) WITHOUT ROWID");
    sql.exec("CREATE TABLE IF NOT EXISTS bids (lot TEXT, version INTEGER, user TEXT, price INTEGER, PRIMARY KEY (lot, version)) WITHOUT ROWID");
    sql.exec("CREATE TABLE IF NOT EXISTS sockets (id TEXT PRIMARY KEY, watchers TEXT)");
    if (sql.exec("SELECT count(*) AS n FROM lots").one().n === 0) {
      for (let n = 0; n < ${LOTS}; n++) sql.exec("INSERT INTO lots VALUES (?, 0, ?, 0)", "lot-" + n, "user-" + n);
      for (let n = 0; n < ${USERS}; n++) sql.exec("INSERT INTO wallets VALUES (?, ${CENTS}, 0)", "user-" + n);
    }
    // After hibernation, the sockets are still open, and the memory is empty.
    for (const socket of ctx.getWebSockets())
      for (const { watchers } of sql.exec("SELECT watchers FROM sockets WHERE id = ?", ctx.getTags(socket)[0]))
        this.remember(socket, JSON.parse(watchers));
  }
  remember(socket, watchers) {
    for (const { id, name } of watchers) {
      if (!this.watchers.has(name)) this.watchers.set(name, new Map());
      const sockets = this.watchers.get(name);
      sockets.set(socket, [...(sockets.get(socket) ?? []), id]);
    }
  }
  fetch() {
    const [client, server] = Object.values(new WebSocketPair());
    this.ctx.acceptWebSocket(server, [crypto.randomUUID()]);
    return new Response(null, { status: 101, webSocket: client });
  }
  webSocketMessage(socket, text) {
    const { xid, lot, user, watchers } = JSON.parse(text);
    const { sql } = this;
    const lotOf = (id) => sql.exec("SELECT price, leader, version FROM lots WHERE id = ?", id).one();
    if (watchers) {
      sql.exec("INSERT INTO sockets VALUES (?, ?)", this.ctx.getTags(socket)[0], JSON.stringify(watchers));
      this.remember(socket, watchers);
      for (const { id, name } of watchers) {
        const row = name.startsWith("lot") ? lotOf(name) : sql.exec("SELECT cents, version FROM wallets WHERE id = ?", name).one();
        socket.send(JSON.stringify({ ids: [id], row }));
      }
      return;
    }
    const old = lotOf(lot);
    const next = { price: old.price + 1, leader: user, version: old.version + 1 };
    const pay = (name, cents) =>
      [name, sql.exec("UPDATE wallets SET cents = cents + ?, version = version + 1 WHERE id = ? RETURNING cents, version", cents, name).one()];
    sql.exec("UPDATE lots SET price = ?, leader = ?, version = ? WHERE id = ?", next.price, user, next.version, lot);
    sql.exec("INSERT INTO bids VALUES (?, ?, ?, ?)", lot, next.version, user, next.price);
    const rows = [[lot, next], pay(old.leader, old.price), pay(user, -next.price)];
    for (const [name, row] of rows)
      for (const [watcher, ids] of this.watchers.get(name) ?? []) watcher.send(JSON.stringify({ ids, row }));
    socket.send(JSON.stringify({ xid, rows }));
  }
  webSocketClose(socket) {
    for (const sockets of this.watchers.values()) sockets.delete(socket);
  }
}
export default { fetch: (request, env) => env.AUCTION.get(env.AUCTION.idFromName("auction")).fetch(request) };`;

const configuration = (port: number, date: string): string => `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (
      modules = [(name = "auction.js", esModule = embed "auction.js")], compatibilityDate = "${date}",
      durableObjectNamespaces = [(className = "Auction", uniqueKey = "auction", enableSql = true)],
      durableObjectStorage = (localDisk = "disk"), bindings = [(name = "AUCTION", durableObjectNamespace = "Auction")])),
    (name = "disk", disk = (path = "data", writable = true)),
    (name = "internet", network = (allow = [])),
  ],
  sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")],
);`;

export async function startObject(peers: string): Promise<Started> {
  const { default: workerd, compatibilityDate, version } = createRequire(join(peers, "package.json"))("workerd");
  console.log(`workerd ${version}, Node ${process.versions.node}`);
  const [port] = await freePorts(1);
  const directory = newDirectory();
  writeFileSync(join(directory, "auction.js"), OBJECT);
  writeFileSync(join(directory, "config.capnp"), configuration(port!, compatibilityDate));
  const servers = [startServer([workerd, "serve", "config.capnp"], directory)];
  await once(servers[0]!, "spawn");
  return { servers, address: { kind: "object", url: `ws://127.0.0.1:${port}` } };
}
