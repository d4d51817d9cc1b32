// Channels beside Redis's PUBLISH and PostgreSQL's NOTIFY. It needs Linux, `redis-server`, and PostgreSQL on the PATH
// or in VIEWSTAMP_POSTGRES. Their clients are installed in a temporary folder.
// This process publishes and subscribes, on separate connections. A message is in flight until it is both acknowledged
// and delivered, and its latency ends at the delivery. A lost or repeated message fails the run. The products take
// turns under load.
//
//   --rows=quiet,1,64,64:8   the messages in flight, and the channels that they go to in rotation, up to 8. With
//                            several, viewstamp cannot pack a burst into one key. `quiet` sends one message at a time,
//                            20 ms apart.
//   --warm-messages=20000    what each product delivers before the first row, 8 at a time on 8 channels. A count gives
//                            the compilers the same work on a slow machine as on a fast one.
//   --ms=500                 the length of a turn; each row begins with a warm-up of three turns
//   --rounds=5               the turns of each product for each row
import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePorts } from "../../harness/ports.ts";
import { within } from "../../harness/within.ts";
import { Project } from "../../package/project.ts";
import { startPostgres } from "../../services/locks/recipes/postgres.ts";
import { cells, inTurn, quantile } from "../rates.ts";
import { bundle, printTable, startServer, startViewstamp } from "../servers.ts";

const { values: options } = parseArgs({
  options: {
    rows: { type: "string", default: "quiet,1,64,64:8" },
    "warm-messages": { type: "string", default: "20000" },
    ms: { type: "string", default: "500" },
    rounds: { type: "string", default: "5" },
  },
});
const HOST = "127.0.0.1";
const CHANNELS = Array.from({ length: 8 }, (_, n) => `bench${n}`);
const TEXT = "v".repeat(100);
const REST_MS = 20;
const TURN_MS = Number(options.ms);

type Publish = (channel: string, message: object) => Promise<unknown>;

const project = new Project();
project.write({ "package.json": {} });
project.install("--ignore-scripts", "ioredis@6.2.0", "pg@8.23.1");
const load = createRequire(join(project.folder, "package.json"));
const cli = bundle("src/cli/main.ts");
const { connectChannel } = await import(bundle("test/bench/peers/viewstamp-channel.ts"));

const undelivered = new Map<number, (at: number) => void>();
let sent = 0;

function deliver({ id, text }): void {
  undelivered.get(id)?.(performance.now());
  if (undelivered.delete(id) && text === TEXT) return;
  // A subscription would catch a thrown error.
  console.error(`message ${id} was repeated or changed`);
  process.exit(1);
}

async function oneNode(): Promise<Publish> {
  const url = `ws://${HOST}:${(await freePorts(1))[0]}`;
  startServer([process.execPath, cli, "serve", "--id", "a", "--cluster", `a=${url}`, "--data", "data"]);
  return connectChannel([url], deliver);
}

async function redis(): Promise<Publish> {
  const [port] = await freePorts(1);
  console.log(String(execFileSync("redis-server", ["--version"])).split(" sha")[0]);
  startServer(["redis-server", "--bind", HOST, "--port", `${port}`]);
  const [subscriber, publisher] = [1, 2].map(() => new (load("ioredis").Redis)(port, HOST).on("error", () => {}));
  await subscriber.on("message", (_, json) => deliver(JSON.parse(json))).subscribe(...CHANNELS);
  return (channel, message) => publisher.publish(channel, JSON.stringify(message));
}

/** A connection runs one statement at a time, so the pool's size bounds what the server sees in flight. */
async function postgres(...poolSizes: number[]): Promise<Record<string, Publish>> {
  const [port] = await freePorts(1);
  const { run, stop, socketFolder } = await startPostgres(port);
  // An exit does not wait for `stop` to delete the folder.
  process.on("exit", stop).on("exit", () => rmSync(socketFolder, { recursive: true, force: true, maxRetries: 5 }));
  console.log(`PostgreSQL ${run("SHOW server_version")}, pg ${load("pg/package.json").version}`);
  const { Client, Pool } = load("pg");
  const settings = { host: HOST, port, user: "test", database: "postgres" };
  const subscriber = new Client(settings).on("notification", ({ payload }) => deliver(JSON.parse(payload)));
  await subscriber.connect();
  for (const channel of CHANNELS) await subscriber.query(`LISTEN ${channel}`);
  const publishers = poolSizes.map((max) => {
    const pool = new Pool({ ...settings, max, idleTimeoutMillis: 0 });
    const publish: Publish = (channel, message) =>
      pool.query({ name: "notify", text: "SELECT pg_notify($1, $2)", values: [channel, JSON.stringify(message)] });
    return [`NOTIFY, pool of ${max}`, publish];
  });
  return Object.fromEntries(publishers);
}

async function turn(publish: Publish, row: string, ms: number, count = Number.POSITIVE_INFINITY) {
  const [inFlight, channels = 1] = row === "quiet" ? [1] : row.split(":").map(Number);
  const latencies: number[] = [];
  const began = performance.now();
  const lastId = sent + count;
  const loop = async (): Promise<void> => {
    for (let at = performance.now(); at - began < ms && sent < lastId; at = performance.now()) {
      const id = sent++;
      const delivery = new Promise<number>((resolve) => undelivered.set(id, resolve));
      await publish(CHANNELS[id % channels], { id, text: TEXT });
      latencies.push((await delivery) - at);
      if (row === "quiet") await sleep(REST_MS);
    }
  };
  const loops = Array.from({ length: inFlight }, loop);
  await within("every message is delivered", Promise.all(loops));
  return { latencies, rate: (1000 * latencies.length) / (performance.now() - began) };
}

async function measure(publishers: Publish[], row: string): Promise<string[][]> {
  const sides = publishers.map((publish) => ({ publish, turns: [] }));
  for (const publish of publishers) await turn(publish, row, 3 * TURN_MS);
  for (let round = 0; round < Number(options.rounds); round++)
    for (const { publish, turns } of inTurn(sides, round)) {
      await sleep(50);
      turns.push(await turn(publish, row, TURN_MS));
    }
  const rates = cells(
    sides.map(({ turns }) => turns.map(({ rate }) => rate)),
    "more",
  );
  const latencies = sides.map(({ turns }) => {
    const all = turns.flatMap(({ latencies }) => latencies).sort((a, b) => a - b);
    return [0.5, 0.99].map((part) => quantile(all, part).toFixed(2)).join(" / ");
  });
  const label = row.replace(/:(\d+)/, ", on $1 channels");
  const latencyRow = [label, "ms, median / p99", ...latencies];
  return row === "quiet" ? [latencyRow] : [[label, "messages a second", ...rates], latencyRow];
}

console.log(`Node ${process.versions.node}, ioredis ${load("ioredis/package.json").version}`);
const products = {
  "viewstamp, one node": await oneNode(),
  "three nodes": await connectChannel((await startViewstamp([cli])).urls, deliver),
  Redis: await redis(),
  ...(await postgres(10, 64)),
};
for (const publish of Object.values(products))
  await turn(publish, "8:8", Number.POSITIVE_INFINITY, Number(options["warm-messages"]));
const rows = [["in flight", "figure", ...Object.keys(products)]];
for (const row of options.rows.split(",")) rows.push(...(await measure(Object.values(products), row)));
printTable("In brackets: the rate of one viewstamp node divided by that column's.", rows);
process.exit();
