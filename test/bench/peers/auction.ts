// An auction with live queries, beside a Durable Object on workerd. Linux only. A bid changes a lot and two wallets, and
// adds a row. Each watcher follows its own wallet and one of 100 lots. All servers run at once, and take turns.
// A turn ends when every watcher has the right rows. The rates leave that wait out, and the CPU times include it.
//
//   npm install --prefix FOLDER workerd
//
//   --peers=FOLDER            has workerd; without it, viewstamp runs alone
//   --before=FOLDER           a built package of viewstamp, as a further column
//   --nodes=1                 the size of viewstamp's cluster
//   --watchers=0,1000,10000   in rising order
//   --connections=41          the watchers that are added for a row share so many new connections
//   --loads=paced,1,64        bids in flight, or `paced`: each bid is timed until all its watchers have it
//   --rate=200                the bids a second of `paced`
//   --rounds=5                the turns of each product for each row
//   --ms=700                  the length of a turn
//   --warm-ms=2000            the warm-up for each number of watchers
//   --profile=FOLDER          gets a CPU profile of each of viewstamp's nodes
import { once } from "node:events";
import { loadavg } from "node:os";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual, parseArgs } from "node:util";
import { Worker } from "node:worker_threads";
import { quantile } from "../rates.ts";
import { exactCpuMs } from "../resources.ts";
import { printTable, retrying } from "../servers.ts";
import { type Client, connectTo, nthBid, type Row, type Rows } from "./auction-clients.ts";
import { LOTS } from "./auction-machine.mjs";
import { buildIn, ownBuild, type Started, startNodes, startObject } from "./auction-products.ts";

const { values: options } = parseArgs({
  options: {
    peers: { type: "string" },
    before: { type: "string" },
    profile: { type: "string" },
    nodes: { type: "string", default: "1" },
    watchers: { type: "string", default: "0,1000,10000" },
    connections: { type: "string", default: "41" },
    loads: { type: "string", default: "paced,1,64" },
    rate: { type: "string", default: "200" },
    rounds: { type: "string", default: "5" },
    ms: { type: "string", default: "700" },
    "warm-ms": { type: "string", default: "2000" },
  },
});
const SETTLE_MS = 120_000;

/** A watched row. For a timed bid, `reachedAt` is when the last watcher had that version or a later one. */
interface Item {
  readonly watchers: Watcher[];
  readonly reached: Map<number, number>;
  readonly reachedAt: Map<number, number>;
}

interface Watcher {
  readonly id: number;
  readonly name: string;
  readonly item: Item;
  row: Row | undefined;
}

interface Turn {
  readonly bids: number;
  readonly pushes: number;
  readonly perSecond: number;
  readonly delaysMs: readonly number[];
  readonly serverCpuMs: number;
  readonly watchersCpuMs: number;
}

class Side {
  readonly name: string;
  readonly started: Started;
  readonly #bidder: Client;
  readonly #thread: Worker;
  readonly #watchers: Watcher[] = [];
  readonly #items = new Map<string, Item>();
  readonly #latest = new Map<string, Row>();
  readonly #unchecked = new Set<string>();
  #users = 0;
  #bids = 0;
  #pushes = 0;
  #isTimed = false;

  static async of(name: string, started: Started): Promise<Side> {
    for (const server of started.servers)
      server.once("exit", (code) => {
        if (code) throw new Error(`${name} has ended`);
      });
    const bidder = await retrying(() => connectTo(started.address));
    const thread = new Worker(new URL("auction-clients.ts", import.meta.url), { workerData: started.address });
    await once(thread, "message");
    return new Side(name, started, bidder, thread);
  }

  constructor(name: string, started: Started, bidder: Client, thread: Worker) {
    this.name = name;
    this.started = started;
    this.#bidder = bidder;
    this.#thread = thread;
  }

  async addWatchers(users: number): Promise<void> {
    const added: { id: number; name: string }[][] = [];
    for (; this.#users < users; this.#users++)
      for (const name of [`user-${this.#users}`, `lot-${this.#users % LOTS}`]) {
        const item = this.#items.getOrInsert(name, { watchers: [], reached: new Map(), reachedAt: new Map() });
        const watcher = { id: this.#watchers.length, name, item, row: undefined };
        this.#watchers.push(watcher);
        item.watchers.push(watcher);
        this.#unchecked.add(name);
        (added[this.#users % Number(options.connections)] ??= []).push({ id: watcher.id, name });
      }
    for (const watchers of Object.values(added)) (await connectTo(this.started.address)).watch(watchers, this.#onRow);
    await this.#settled();
  }

  readonly #onRow = (id: number, row: Row): void => {
    const watcher = this.#watchers[id]!;
    const { item } = watcher;
    const before = watcher.row?.version ?? row.version;
    if (row.version < before) throw new Error(`${this.name}: a watcher of ${watcher.name} went back`);
    watcher.row = row;
    this.#pushes++;
    for (let version = before + 1; this.#isTimed && version <= row.version; version++) {
      const count = (item.reached.get(version) ?? 0) + 1;
      item.reached.set(version, count);
      if (count === item.watchers.length) item.reachedAt.set(version, performance.now());
    }
  };

  async turn(load: string, ms: number): Promise<Turn> {
    const serverCpuMs = (): number => this.started.servers.reduce((sum, { pid }) => sum + exactCpuMs(pid!), 0);
    const before = { server: serverCpuMs(), own: process.threadCpuUsage(), bids: this.#bids, pushes: this.#pushes };
    this.#isTimed = load === "paced";
    const { tookMs, delaysMs } = this.#isTimed ? await this.#paced(ms) : await this.#inFlight(Number(load), ms);
    const { user, system } = process.threadCpuUsage(before.own);
    const bids = this.#bids - before.bids;
    return {
      bids,
      pushes: this.#pushes - before.pushes,
      perSecond: (bids / tookMs) * 1000,
      delaysMs,
      serverCpuMs: serverCpuMs() - before.server,
      watchersCpuMs: (user + system) / 1000,
    };
  }

  async #inFlight(inFlight: number, ms: number) {
    this.#thread.postMessage({ inFlight, ms, first: this.#bids, users: this.#users });
    const [{ tookMs, next, rows }] = await once(this.#thread, "message");
    this.#bids = next;
    this.#note(rows);
    await this.#settled();
    return { tookMs, delaysMs: [] };
  }

  /** Without watchers, the delay is that of the answer. */
  async #paced(ms: number) {
    const began = performance.now();
    const sent: Promise<{ at: number; rows: Rows; answeredAt: number }>[] = [];
    for (let dueMs = 0; dueMs < ms; dueMs += 1000 / Number(options.rate)) {
      const earlyMs = began + dueMs - performance.now();
      if (earlyMs > 0) await sleep(earlyMs);
      const at = performance.now();
      const bid = this.#bidder.bid(nthBid(this.#bids++, this.#users));
      sent.push(bid.then((rows) => ({ at, rows, answeredAt: performance.now() })));
    }
    const timed = await Promise.all(sent);
    for (const { rows } of timed) this.#note(rows);
    await this.#settled();
    const reachedAt = ([name, { version }]: Rows[number]) => this.#items.get(name)?.reachedAt.get(version) ?? 0;
    const delaysMs = timed.map(
      ({ at, rows, answeredAt }) => (this.#users === 0 ? answeredAt : Math.max(...rows.map(reachedAt))) - at,
    );
    return { tookMs: ms, delaysMs };
  }

  #note(rows: Rows): void {
    for (const [name, row] of rows) {
      if (row.version > (this.#latest.get(name)?.version ?? 0)) this.#latest.set(name, row);
      if (this.#items.has(name)) this.#unchecked.add(name);
    }
  }

  /** Waits until each watcher has exactly the row that the latest bid on it has returned. */
  async #settled(): Promise<void> {
    for (const end = performance.now() + SETTLE_MS; ; await sleep(5)) {
      for (const name of this.#unchecked) {
        const wanted = this.#latest.get(name);
        const { watchers } = this.#items.get(name)!;
        if (!watchers.every(({ row }) => row !== undefined && row.version >= (wanted?.version ?? 0))) break;
        if (!watchers.every(({ row }) => (wanted === undefined ? row!.version === 0 : isDeepStrictEqual(row, wanted))))
          throw new Error(`${this.name}: a watcher of ${name} has a wrong row`);
        this.#unchecked.delete(name);
      }
      if (this.#unchecked.size === 0) return;
      if (performance.now() > end) throw new Error(`${this.name}: watchers of ${this.#unchecked.size} rows are behind`);
    }
  }
}

const share = (values: readonly number[], part = 0.5): number =>
  quantile(
    values.toSorted((a, b) => a - b),
    part,
  );
const shown = (value: number): string => value.toLocaleString("en", { maximumSignificantDigits: value < 100 ? 2 : 3 });

/** Above 1 ×, the first product is better. */
function cellsOf(load: string, turns: readonly Turn[], first: readonly Turn[]): string[] {
  const sum = (field: Exclude<keyof Turn, "delaysMs">): number => turns.reduce((all, turn) => all + turn[field], 0);
  const delays = turns.flatMap(({ delaysMs }) => delaysMs);
  const ratioOf = ({ delaysMs, perSecond }: Turn, n: number): number =>
    load === "paced" ? share(delaysMs) / share(first[n]!.delaysMs) : first[n]!.perSecond / perSecond;
  return [
    load === "paced"
      ? `${shown(share(delays))} / ${shown(share(delays, 0.99))} ms`
      : `${shown(share(turns.map(({ perSecond }) => perSecond)))} a second`,
    turns === first ? "" : `${shown(share(turns.map(ratioOf)))} ×`,
    ...[1000 * sum("serverCpuMs"), 1000 * sum("watchersCpuMs"), sum("pushes")].map((all) => shown(all / sum("bids"))),
  ];
}

const nodes = Number(options.nodes);
const flags = options.profile === undefined ? [] : ["--cpu-prof", `--cpu-prof-dir=${resolve(options.profile)}`];
const sides = [await Side.of("viewstamp", await startNodes(ownBuild(), nodes, flags))];
if (options.peers !== undefined) sides.push(await Side.of("Durable Object", await startObject(resolve(options.peers))));
if (options.before !== undefined)
  sides.push(await Side.of("before", await startNodes(buildIn(resolve(options.before)), nodes, [])));

for (const watchers of options.watchers.split(",").map(Number)) {
  for (const side of sides) await side.addWatchers(watchers);
  for (const side of sides) for (const load of ["64", "paced"]) await side.turn(load, Number(options["warm-ms"]) / 2);
  const rows = [["load", "product", "figure", "ratio", "µs of CPU a bid: server", "watchers", "pushes a bid"]];
  for (const load of options.loads.split(",")) {
    const turns = new Map(sides.map((side) => [side, [] as Turn[]]));
    for (let round = 0; round < Number(options.rounds); round++)
      for (const side of round % 2 === 0 ? sides : sides.toReversed())
        turns.get(side)!.push(await side.turn(load, Number(options.ms)));
    for (const [{ name }, own] of turns) rows.push([load, name, ...cellsOf(load, own, turns.get(sides[0]!)!)]);
  }
  printTable(`${watchers} watchers, at a load average of ${loadavg()[0]}`, rows);
}

// A node writes its profile only if it may end by itself.
if (options.profile !== undefined)
  await Promise.all(sides[0]!.started.servers.map((server) => server.kill("SIGTERM") && once(server, "exit")));
process.exit(0);
