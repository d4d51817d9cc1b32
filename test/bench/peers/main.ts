// `npm run bench:peers`: three nodes of viewstamp beside whichever of etcd, ZooKeeper and Redis are installed, beside
// its own nodes on Bun and Deno, and beside the floor. Linux only. A machine's speed drifts, so all clusters run at
// once and the load goes to each in turn, in short slices. A figure is the median of its slices, and a ratio the median
// of the rounds' ratios. Above 1 ×, viewstamp on Node is better.
//
//   apt-get install etcd-server zookeeper redis-server
//   npm install --prefix FOLDER etcd3@1.1.2 node-zookeeper-client@1.2.1 ioredis@6.2.0 @sesamecare-oss/redlock@1.4.0
//
//   --peers=FOLDER              has the clients; its subfolder `root` may have the Debian packages, unpacked with
//                               `dpkg -x`
//   --beside=etcd,Bun           only these other products, of: etcd, ZooKeeper, Redlock, Bun, Deno, floor. Bun and Deno
//                               take part only in the loaded puts, gets and locks.
//   --tables=quiet,loaded,gap   what to measure; add `jobs` for the rows of ../jobs.ts, beside BullMQ, `restarts`
//                               for those of restarts.ts, and `interfaces`
//   --rows=put,task             only these quiet and loaded rows, of: put, get, lock, handOver, task, idle
//   --warm-calls=20000          the calls of each row before the second quiet table
//   --rounds=9                  the slices of each product for each row
//   --ms=400                    the length of a slice; a quiet one is twice as long
//   --warm-ms=8000              the warm-up of each kind of loaded call; a third of it for that kind's further rows
//   --kills=3                   how often the primary of a new cluster is killed, and how often paused; the
//                               restarts of each row
//   --states=empty,keys         what the restarted nodes hold, of: empty, keys, and a long log of puts, locks or jobs
//   --keys=200000               the size of the state `keys`
//   --killed=all                the restarted nodes: `all`, `backups`, or both with a comma
import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { setImmediate as nextIteration, setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { cells, inTurn, median, shown } from "../rates.ts";
import { exactCpuMs } from "../resources.ts";
import { printTable, retrying, stopServers } from "../servers.ts";
import { INTERFACE_ROWS, writeSmallKeys } from "./interfaces.ts";
import { type Client, type Cluster, installedProducts, OTHER_PRODUCTS, type Product } from "./products.ts";
import { restartRows, STATES } from "./restarts.ts";

const { values: options } = parseArgs({
  options: {
    peers: { type: "string", default: "." },
    tables: { type: "string", default: "quiet,loaded,gap" },
    beside: { type: "string" },
    rows: { type: "string" },
    "warm-calls": { type: "string", default: "20000" },
    rounds: { type: "string", default: "9" },
    ms: { type: "string", default: "400" },
    "warm-ms": { type: "string", default: "8000" },
    kills: { type: "string", default: "3" },
    states: { type: "string", default: "empty,keys" },
    keys: { type: "string", default: "200000" },
    killed: { type: "string", default: "all" },
  },
});
const KEYS = 1000;
/** ZooKeeper's `multi` needs these keys to exist. They are few, so that writing them does not warm up a quiet node. */
const TASK_KEYS = 64;
const REST_MS = 20;
const WARMING_CALLERS = 8;

interface Side {
  readonly product: Product;
  readonly cluster: Cluster;
  readonly client: Client;
}

interface Slice {
  readonly perSecond: number;
  readonly medianMs: number;
  readonly cpuMs: number;
}

interface Work {
  readonly name: string;
  readonly needs: "put" | "get" | "lock" | "task";
  /** Each caller has a client of its own. */
  readonly isContended?: true;
  call(client: Client): Promise<unknown>;
}

let calls = 0;
let isHeld = false;
/** Every value differs, because a product may skip a put that changes nothing. */
const put: Work = {
  name: "put",
  needs: "put",
  call: (client) => client.put!(`k${calls++ % KEYS}`, String(calls).padStart(128, "v")),
};
const get: Work = {
  name: "get",
  needs: "get",
  async call(client) {
    if ((await client.get!(`k${calls++ % KEYS}`))?.length !== 128) throw new Error("a get has lost its value");
  },
};
const lock: Work = {
  name: "lock and unlock",
  needs: "lock",
  call: async (client) => (await client.lock!(`l${calls++}`, false))(),
};
const task: Work = {
  name: "lock, write, add a job, unlock",
  needs: "task",
  call: (client) => client.task!(`l${calls}`, `k${calls++ % TASK_KEYS}`, String(calls).padStart(128, "v")),
};
const handOver: Work = {
  name: "one lock handed round",
  needs: "lock",
  isContended: true,
  async call(client) {
    const release = await client.lock!("shared", true);
    if (isHeld) throw new Error("two clients hold the lock");
    isHeld = true;
    await nextIteration();
    isHeld = false;
    await release();
  },
};

const WORKS = { put, get, lock, handOver, task };
const tables = selected(options.tables, ["quiet", "loaded", "gap", "interfaces", "jobs", "restarts"]);
const rowNames = selected(options.rows, [...Object.keys(WORKS), "idle"]);
const isSelected = (work: Work): boolean => rowNames.some((name) => WORKS[name] === work);

function selected(list: string | undefined, known: readonly string[]): readonly string[] {
  const names = list?.split(",") ?? known;
  for (const name of names) if (!known.includes(name)) throw new Error(`"${name}" is not one of ${known.join(", ")}`);
  return names;
}

const cpuMsOf = ({ servers }: Cluster): number => servers.reduce((sum, { pid }) => sum + exactCpuMs(pid!), 0);

async function start(product: Product, timeoutMs?: number): Promise<Side> {
  const cluster = await product.start();
  const client = await retrying(() => cluster.connect(timeoutMs));
  await retrying(() => (client.put === undefined ? lock : put).call(client));
  return { product, cluster, client };
}

async function startAll(products: readonly Product[]): Promise<Side[]> {
  const sides: Side[] = [];
  for (const product of products) sides.push(await start(product));
  return sides;
}

async function slice(cluster: Cluster, callers: readonly Client[], work: Work, ms: number, restMs = 0): Promise<Slice> {
  const times: number[] = [];
  const cpuBefore = cpuMsOf(cluster);
  const began = performance.now();
  const loop = async (client: Client): Promise<void> => {
    for (let at = began; at - began < ms; at = performance.now()) {
      await work.call(client);
      times.push(performance.now() - at);
      if (restMs > 0) await sleep(restMs);
    }
  };
  await Promise.all(callers.map(loop));
  const perSecond = (1000 * times.length) / (performance.now() - began);
  return { perSecond, medianMs: median(times), cpuMs: (cpuMsOf(cluster) - cpuBefore) / times.length };
}

function takesPart({ client, product }: Side, work: Work): boolean {
  if (product.isOtherRuntime) return [put, get, lock].includes(work);
  // Redlock has no queue. Its waiters poll, so a contended row would measure their delay.
  return client[work.needs] !== undefined && !(work.isContended && product.name === "Redlock");
}

/** The first row of a kind of call also warms up the code for its further rows. */
const warmMsOf = (row: number): number => Number(options["warm-ms"]) / (row === 0 ? 1 : 3);

/** Returns the slices of each side; none for a side that does not take part. */
async function compare(
  sides: readonly Side[],
  work: Work,
  inFlight: number,
  { warmMs = 0, restMs = 0 },
): Promise<Slice[][]> {
  const runs = sides.map((side) => ({ ...side, callers: [] as Client[], slices: [] as Slice[] }));
  const able = runs.filter((run) => takesPart(run, work));
  for (const { cluster, client, callers } of able) {
    while (callers.length < inFlight) callers.push(work.isContended ? await cluster.connect() : client);
    if (work === get) await Promise.all(Array.from({ length: KEYS }, () => put.call(client)));
    if (work === task) for (let key = 0; key < TASK_KEYS; key++) await client.put?.(`k${key}`, "");
    if (warmMs > 0) await slice(cluster, callers, work, warmMs);
  }
  for (let round = 0; round < Number(options.rounds); round++) {
    for (const { cluster, callers, slices } of inTurn(able, round)) {
      await sleep(50);
      slices.push(await slice(cluster, callers, work, Number(options.ms) * (restMs > 0 ? 2 : 1), restMs));
    }
  }
  if (work.isContended) await Promise.all(able.flatMap(({ callers }) => callers.map((client) => client.close())));
  return runs.map(({ slices }) => slices);
}

const pick = (sides: Slice[][], figure: keyof Slice) => sides.map((slices) => slices.map((one) => one[figure]));

async function warmUp(client: Client, work: Work, count: number): Promise<void> {
  let left = count;
  const loop = async (): Promise<void> => {
    while (left-- > 0) await work.call(client);
  };
  await Promise.all(Array.from({ length: WARMING_CALLERS }, loop));
}

async function quietRows(sides: readonly Side[], warmCalls: number): Promise<string[][]> {
  const rows: string[][] = [];
  for (const work of [put, lock, task].filter(isSelected)) {
    for (const { client } of sides) if (client[work.needs]) await warmUp(client, work, warmCalls);
    const slices = await compare(sides, work, 1, { restMs: REST_MS });
    rows.push([`${work.name}, median ms`, ...cells(pick(slices, "medianMs"), "less")]);
    rows.push([`${work.name}, CPU ms of the three nodes`, ...cells(pick(slices, "cpuMs"), "less")]);
  }
  if (!rowNames.includes("idle")) return rows;
  const idleMs = Number(options.rounds) * Number(options.ms) * 2;
  const before = await sleep(1000).then(() => sides.map(({ cluster }) => cpuMsOf(cluster)));
  await sleep(idleMs);
  const idle = sides.map(({ cluster }, side) => shown((1000 * (cpuMsOf(cluster) - before[side]!)) / idleMs));
  return [...rows, ["an idle second, CPU ms of the three nodes", ...idle]];
}

async function loadedRows(sides: readonly Side[]): Promise<string[][]> {
  const rows: string[][] = [];
  for (const [work, counts] of new Map([
    [put, [64, 1]],
    [get, [64]],
    [lock, [64, 1]],
    [handOver, [8]],
    [task, [64]],
  ])) {
    if (!isSelected(work)) continue;
    for (const [row, inFlight] of counts.entries()) {
      const slices = await compare(sides, work, inFlight, { warmMs: warmMsOf(row) });
      rows.push([work.name, String(inFlight), ...cells(pick(slices, "perSecond"), "more")]);
    }
  }
  return rows;
}

/** The longest time between two successful puts of eight writers. */
async function gapAfter(signal: NodeJS.Signals, product: Product): Promise<number> {
  const { cluster, client } = await start(product, 300);
  const answeredAt: number[] = [];
  let isOver = false;
  const writers = Array.from({ length: 8 }, async () => {
    while (!isOver) {
      // Writers that all gave up after the same time would retry in step, and round the gap up to a multiple of it.
      const answered = put.call(client).then(
        () => true,
        () => sleep(20, false),
      );
      if (await Promise.race([answered, sleep(200 + 200 * Math.random(), false)])) answeredAt.push(performance.now());
    }
  });
  await sleep(1500);
  const victim = cluster.servers[await cluster.primary!()]!;
  answeredAt.splice(0, answeredAt.length, performance.now());
  victim.kill(signal);
  await retrying(async () => {
    if (answeredAt.length < 500) throw new Error(`${product.name} has not recovered`);
  });
  isOver = true;
  await Promise.all([...writers, stopServers([victim])]);
  await stop({ product, cluster, client });
  return Math.max(...answeredAt.slice(1).map((at, index) => at - answeredAt[index]!));
}

async function stop({ cluster, client }: Side): Promise<void> {
  await client.close();
  await stopServers(cluster.servers);
}

// The peers' clients leave rejections unhandled when a connection ends. Errors of the measured calls are awaited.
process.on("unhandledRejection", () => {});
const products = installedProducts(resolve(options.peers), selected(options.beside, OTHER_PRODUCTS));
const namesOf = (sides: readonly Side[]): string[] => sides.map(({ product }) => product.name);
const wants = (table: string): boolean => tables.includes(table);
console.log(products.map(({ name, version }) => `${name} ${version}`.trim()).join(", "));

if (wants("quiet")) {
  const sides = await startAll(products.filter(({ isOtherRuntime }) => !isOtherRuntime));
  for (const count of [0, Number(options["warm-calls"])]) {
    const nodes = count === 0 ? "Fresh nodes" : `After ${count.toLocaleString("en")} calls`;
    printTable(`${nodes}, one call at a time, ${REST_MS} ms apart`, [
      ["work", ...namesOf(sides)],
      ...(await quietRows(sides, count)),
    ]);
  }
  await Promise.all(sides.map(stop));
}
// New clusters, because the jobs that the quiet rows leave behind would be part of every snapshot.
if (wants("loaded")) {
  const sides = await startAll(products);
  printTable("Calls per second", [["work", "in flight", ...namesOf(sides)], ...(await loadedRows(sides))]);
  await Promise.all(sides.map(stop));
}
if (wants("interfaces")) {
  const sides = await startAll(products.filter(({ name }) => name === "viewstamp" || name === "etcd"));
  const rows = [["work", "in flight", ...namesOf(sides)]];
  for (const { client } of sides) await writeSmallKeys(client);
  for (const [name, call, counts] of INTERFACE_ROWS)
    for (const [row, inFlight] of counts.entries()) {
      const slices = await compare(sides, { name, needs: "put", call }, inFlight, { warmMs: warmMsOf(row) });
      rows.push([name, String(inFlight), ...cells(pick(slices, "perSecond"), "more")]);
    }
  printTable("Calls per second through other interfaces", rows);
  await Promise.all(sides.map(stop));
}
if (wants("gap")) {
  const able = products.filter(({ hasFailOver }) => hasFailOver);
  const rows = [["signal", "figure", ...able.map(({ name }) => name)]];
  for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
    const sides = able.map((product) => ({ product, gaps: [] as number[] }));
    for (let round = 0; round < Number(options.kills); round++)
      // With this client, writes to ZooKeeper do not resume within a minute, which says little about its servers.
      for (const { product, gaps } of inTurn(sides, round))
        if (signal !== "SIGSTOP" || product.name !== "ZooKeeper") gaps.push(await gapAfter(signal, product));
    const gaps = sides.map((side) => side.gaps);
    rows.push([signal, "median ms", ...cells(gaps, "less")]);
    rows.push([signal, "each", ...gaps.map((own) => own.map(shown).join("; "))]);
  }
  printTable("The longest gap between puts after a signal to the primary", rows);
}
if (wants("restarts")) {
  const rows = await restartRows(
    products.filter(({ name }) => name === "etcd"),
    {
      rounds: Number(options.kills),
      keys: Number(options.keys),
      states: selected(options.states, STATES),
      killed: selected(options.killed, ["all", "backups"]),
    },
  );
  printTable("Seconds from a restart to a new client's first lock", rows);
}
if (wants("jobs")) {
  const program = [resolve(import.meta.dirname, "../jobs.ts"), `--rounds=${options.rounds}`];
  execFileSync(process.execPath, [...process.execArgv, ...program], { stdio: "inherit" });
}
process.exit();
