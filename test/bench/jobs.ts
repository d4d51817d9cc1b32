// Jobs on three nodes beside BullMQ on one Redis with `appendfsync always`. Both run at once and take turns under load.
// The producer and the worker share this process, each with its own connection unless a row says "one client". BullMQ
// always needs several, and has groups only in its paid edition. It is installed in a temporary folder.
//
//   --redis=redis-server      the program to run
//   --seconds=2               the length of a turn
//   --rounds=5                the turns of each product for each row; the figures are their medians
//   --rows=REGEXP             only the rows whose names match
//   --backlogs=10000,100000   the waiting jobs. Each number has servers of its own, and all take turns.
//   --only=viewstamp          leave out BullMQ
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { RETAINED_JOBS } from "../../src/services/jobs/machine/limits.ts";
import { freePorts } from "../harness/ports.ts";
import { Project } from "../package/project.ts";
import { startNodes } from "../services/jobs/processes.ts";
import { cells, inTurn, median, quantile } from "./rates.ts";
import { cpuMs } from "./resources.ts";
import { bundle, newDirectory, printTable } from "./servers.ts";

const { values: options } = parseArgs({
  options: {
    redis: { type: "string", default: "redis-server" },
    seconds: { type: "string", default: "2" },
    rounds: { type: "string", default: "5" },
    rows: { type: "string", default: "" },
    backlogs: { type: "string", default: "10000,100000" },
    only: { type: "string" },
  },
});
const PACKAGES = ["bullmq@6.9.14", "ioredis@6.2.0"];
const IN_FLIGHT = 64;
const data = { text: "x".repeat(100) };
const isWanted = (row: string) => new RegExp(options.rows).test(row);
const cli = bundle("src/cli/main.ts");
const { connectJobs } = await import(bundle("src/entry/jobs.ts"));
let lastId = 0;

interface Product extends AsyncDisposable {
  readonly name: string;
  readonly serverPids: readonly number[];
  add(queue: string, group?: string): Promise<unknown>;
  /** Adds a job to the queue "done", and resolves when the producer knows that its outcome is recorded. */
  addAndWait(): Promise<unknown>;
  work(
    queue: string,
    concurrency: number,
    handler: (job) => Promise<void>,
    isBesideProducer?: boolean,
  ): { close(): Promise<void> };
}

async function viewstamp(): Promise<Product> {
  const nodes = await startNodes(["node"], [], cli);
  const [producer, consumer] = [await connectJobs({ cluster: nodes.urls }), await connectJobs({ cluster: nodes.urls })];
  const add = (queue: string, group?: string) => producer.add(queue, data, { id: `j${++lastId}`, group });
  return {
    name: "viewstamp",
    serverPids: [...nodes.children.values()].map(({ pid }) => pid),
    add,
    addAndWait: async () => producer.result("done", (await add("done")).id),
    work: (queue, concurrency, handler, isBesideProducer) =>
      (isBesideProducer ? producer : consumer).work(queue, handler, { concurrency }),
    async [Symbol.asyncDispose]() {
      await Promise.all([producer.close(), consumer.close()]);
      await nodes[Symbol.asyncDispose]();
    },
  };
}

function installBullmq() {
  const project = new Project();
  project.write({ "package.json": {} });
  project.install(...PACKAGES);
  return createRequire(join(project.folder, "package.json"))("bullmq");
}

async function bullmq({ Queue, QueueEvents, Worker }): Promise<Product> {
  const connection = { host: "127.0.0.1", port: (await freePorts(1))[0] };
  const settings = `--bind 127.0.0.1 --port ${connection.port} --appendonly yes --appendfsync always`.split(" ");
  const redis = spawn(options.redis, [...settings, "--save", "", "--dir", newDirectory()]);
  process.on("exit", () => redis.kill("SIGKILL"));
  let version = "";
  for await (const line of createInterface({ input: redis.stdout })) {
    version = /version=([\d.]+)/.exec(line)?.[1] ?? version;
    if (line.includes("Ready to accept")) break;
  }
  redis.stdout.resume();
  console.log(`${PACKAGES.join(", ")}, Redis ${version}, Node ${process.versions.node}`);

  const queues = { done: new Queue("done", { connection }), backlog: new Queue("backlog", { connection }) };
  const add = (queue: string, jobId = `j${++lastId}`) =>
    queues[queue].add("job", data, { jobId, removeOnComplete: RETAINED_JOBS });
  // One listener for all jobs is faster than `waitUntilFinished`, which makes a further call for each.
  const waiting = new Map<string, () => void>();
  const events = new QueueEvents("done", { connection }).on("completed", ({ jobId }) => {
    waiting.get(jobId)?.();
    waiting.delete(jobId);
  });
  await events.waitUntilReady();
  return {
    name: "BullMQ",
    serverPids: [redis.pid!],
    add,
    addAndWait() {
      const id = `j${++lastId}`;
      return Promise.all([new Promise<void>((resolve) => waiting.set(id, resolve)), add("done", id)]);
    },
    work: (queue, concurrency, handler) => new Worker(queue, handler, { connection, concurrency }),
    async [Symbol.asyncDispose]() {
      await Promise.all([events, ...Object.values(queues)].map((one) => one.close()));
      redis.kill("SIGKILL");
    },
  };
}

/**
 * Puts a product under load, and calls `ended` for each job, with its latency if it has one. Returns how to stop the
 * load.
 */
type Load = (product: Product, ended: (ms?: number) => void) => () => Promise<unknown>;

function addToDone(inFlight: number, isBesideProducer = false): Load {
  return (product, ended) => {
    const worker = product.work("done", inFlight, async () => {}, isBesideProducer);
    let isOver = false;
    const loops = Array.from({ length: inFlight }, async () => {
      while (!isOver) {
        const start = performance.now();
        await product.addAndWait();
        ended(performance.now() - start);
      }
    });
    return () => {
      isOver = true;
      return Promise.all(loops).then(() => worker.close());
    };
  };
}

/** Each handler adds a job, so the backlog keeps its size. */
const underBacklog: Load = (product, ended) => {
  const worker = product.work("backlog", IN_FLIGHT, ({ group }) => product.add("backlog", group).then(() => ended()));
  return () => worker.close();
};

async function turn(product: Product, load: Load, ms: number): Promise<number[]> {
  const cpu = () => [product.serverPids, [process.pid]].map((pids) => pids.reduce((sum, pid) => sum + cpuMs(pid), 0));
  let latencies: number[] = [];
  const stop = load(product, (latency = Number.NaN) => latencies.push(latency));
  await sleep(200);
  latencies = [];
  const [start, before] = [performance.now(), cpu()];
  await sleep(ms);
  const sorted = latencies.toSorted((a, b) => a - b);
  const perSecond = (1000 * sorted.length) / (performance.now() - start);
  const cpuPerJob = cpu().map((after, index) => (1000 * (after - before[index]!)) / sorted.length);
  await stop();
  return [perSecond, quantile(sorted, 0.5), quantile(sorted, 0.99), ...cpuPerJob];
}

/** The products of a row, of which the first is the yardstick. */
type Row = readonly [what: string, products: readonly Product[]];

/** All products of all these rows take turns. */
async function measure(load: Load, ...rows: Row[]): Promise<string[][]> {
  const turnMs = 1000 * Number(options.seconds);
  const turns = new Map(rows.flatMap(([, products]) => products.map((product) => [product, [] as number[][]])));
  for (const product of turns.keys()) await turn(product, load, 2 * turnMs);
  for (let round = 0; round < Number(options.rounds); round++)
    for (const [product, own] of inTurn([...turns], round)) own.push(await turn(product, load, turnMs));
  const column = (product: Product, figure: number) => turns.get(product)!.map((figures) => figures[figure]!);
  return rows.flatMap(([what, products]) => {
    const rates = products.map((product) => column(product, 0));
    return products.map((product, index) => {
      const medians = [2, 2, 0, 0].map((digits, n) => median(column(product, n + 1)).toFixed(digits));
      return [what, product.name, cells(rates, "more")[index]!, ...medians.map((text) => text.replace("NaN", ""))];
    });
  });
}

const library = options.only === "viewstamp" ? undefined : installBullmq();

async function startProducts(stack: AsyncDisposableStack): Promise<Product[]> {
  const ours = stack.use(await viewstamp());
  return library === undefined ? [ours] : [ours, stack.use(await bullmq(library))];
}

const rows = [["work", "product", "jobs/s", "median ms", "p99 ms", "servers' CPU µs/job", "client's CPU µs/job"]];
const loads = Object.entries({
  [`add to done, ${IN_FLIGHT} in flight`]: addToDone(IN_FLIGHT),
  "add to done, 1 in flight": addToDone(1),
  "add to done, 1 in flight, one client": addToDone(1, true),
}).filter(([what]) => isWanted(what));
if (loads.length > 0) {
  await using stack = new AsyncDisposableStack();
  const products = await startProducts(stack);
  for (const [what, load] of loads) rows.push(...(await measure(load, [what, products])));
}
if (isWanted("backlog")) {
  await using stack = new AsyncDisposableStack();
  const backlogs: Row[] = [];
  for (const count of options.backlogs.split(",").map(Number)) {
    const products = await startProducts(stack);
    for (const product of products)
      for (let waiting = 0; waiting < count; waiting += 500)
        await Promise.all(Array.from({ length: 500 }, () => product.add("backlog")));
    backlogs.push([`backlog of ${count}`, products]);
  }
  rows.push(...(await measure(underBacklog, ...backlogs)));
}
if (isWanted("groups")) {
  await using ours = await viewstamp();
  // The two queues take turns, as the products do in the other rows.
  const grouped: Product[] = [];
  for (const groups of [10, 10_000]) {
    const name = `${groups} groups`;
    await Promise.all(Array.from({ length: 20_000 }, (_, n) => ours.add(name, `tenant/${n % groups}`)));
    grouped.push({
      ...ours,
      name,
      add: (_, group) => ours.add(name, group),
      work: (_, ...rest) => ours.work(name, ...rest),
    });
  }
  rows.push(...(await measure(underBacklog, ["20000 waiting in groups", grouped])));
}
printTable("In brackets: the rate of the work's first product divided by this one's.", rows);
