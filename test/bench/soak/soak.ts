// A steady load of locks, keys, jobs, steps and children on heaps of 256 MiB, beside a standing backlog, with a fault
// in each round. It prints memory and disk use, and fails if a process ends by itself, an order is not applied exactly
// once, or the backlog changes its size. Node a and the first worker are paused but never killed, so that no restart
// hides a leak.
import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { open } from "../../../src/entry/app.ts";
import { Child } from "../../harness/child.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { within } from "../../harness/within.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { IDS, startNodes } from "../../services/jobs/processes.ts";
import { retried } from "./retried.ts";

export interface SoakOptions {
  readonly rounds: number;
  readonly roundMs: number;
  readonly backlog: number;
  /** By default a share of what the machine sustains, which is measured first. */
  readonly ordersPerSecond?: number;
  /** Also fails if the workers are behind at the end, which depends on the machine's speed. */
  readonly judgesPace: boolean;
}

const COUNTERS = Array.from({ length: 200 }, (_, index) => `counter/${index}`);
/** Longer than a worker's session. */
const FAULT_MS = 7000;
const MAX_ORDERS_PER_SECOND = 50;
/** The rest of the machine's capacity is for catching up after each fault. */
const SHARE_OF_CAPACITY = 0.5;
/** An order that waits for no worker takes about 2 s. */
const MAX_SECONDS_BEHIND = 10;
/** A slow machine may have all orders still to do. */
const DRAIN_LIMIT_MS = 20 * 60_000;
const PADDING = "x".repeat(500);

async function pause(child: Child): Promise<void> {
  child.signal("SIGSTOP");
  await sleep(FAULT_MS);
  child.signal("SIGCONT");
}

async function secondsOf(work: () => unknown): Promise<string> {
  const start = performance.now();
  await work();
  return ((performance.now() - start) / 1000).toFixed(0);
}

const inMiB = (bytes: number) => (bytes / 2 ** 20).toFixed(1);

async function memoryOf(child: Child): Promise<string> {
  assert.ok(!child.ended, `${child.name} has ended: ${child.complaints}`);
  child.signal("SIGUSR2");
  const { heapUsed, arrayBuffers, rss } = await child.waitFor(({ event }) => event === "memory", child.facts.length);
  return [heapUsed, arrayBuffers, rss].map(inMiB).join(" / ");
}

export async function soak({ rounds, roundMs, backlog, ordersPerSecond, judgesPace }: SoakOptions): Promise<void> {
  const probe = new URL("heap-probe.mjs", import.meta.url);
  process.env["NODE_OPTIONS"] = `--max-old-space-size=256 --expose-gc --import=${probe}`;
  await using nodes = await startNodes(["node"], judgesPace ? [] : ["--suspect-ms", "3000"]);
  const cluster = nodes.urls.join(",");
  await using app = await open({ cluster, ...PATIENT_CLIENT, onTrouble: () => {} });
  const startWorker = () => new Child("worker", getRuntime("node"), join(root, "test/bench/soak/worker.ts"), [cluster]);
  const workers = [startWorker(), startWorker()];
  let orders = 0;

  /** Every name is new, so whatever a node fails to forget adds up. */
  async function placeOrder(number: number): Promise<void> {
    const id = `order/${number}`;
    const data = { counter: COUNTERS[number % COUNTERS.length], padding: PADDING };
    await retried(() => app.locks.request(id, () => app.kv.put({ key: id, value: PADDING, ttlMs: 30_000 })));
    await retried(() => app.jobs.add("orders", data, { id, key: id, group: id, attempts: 100 }));
    if (number % 2 === 0) await retried(() => app.jobs.send("orders", id, "approved", true));
  }

  /**
   * Each job of the backlog is replaced as it finishes. At this rate, the backlog of the long soak turns over.
   */
  async function fillBacklog(): Promise<void> {
    await app.jobs.configure("backlog", { rate: { limit: 150, perMs: 1000 }, retention: { done: { count: 100 } } });
    const job = { data: "x".repeat(100), attempts: 100 };
    await app.jobs.addMany("backlog", Array(backlog).fill(job));
  }

  async function unfinished(queue: string): Promise<number> {
    const { waiting, delayed, blocked, running } = await retried(() => app.jobs.counts(queue));
    return waiting + delayed + blocked + running;
  }

  const placeOrders = (length: number) => Promise.all(Array.from({ length }, () => placeOrder(orders++)));

  /** An order's parcels end before it does, and its mail after. */
  const unfinishedOrders = async () => (await unfinished("orders")) + (await unfinished("mail"));

  async function drain(): Promise<void> {
    while ((await unfinishedOrders()) > 0) await sleep(500);
  }

  /** Keeps the workers busy for half a round, beside the backlog, and times those orders to their end. */
  async function sustainedRate(): Promise<number> {
    const start = performance.now();
    while (performance.now() - start < roundMs / 2) {
      const isBusy = (await unfinishedOrders()) > MAX_SECONDS_BEHIND * MAX_ORDERS_PER_SECOND;
      await (isBusy ? sleep(100) : placeOrders(MAX_ORDERS_PER_SECOND));
    }
    await drain();
    const capacity = (1000 * orders) / (performance.now() - start);
    console.log(`without faults, this machine finishes ${capacity.toFixed(1)} orders a second`);
    return Math.max(1, Math.min(MAX_ORDERS_PER_SECOND, Math.floor(SHARE_OF_CAPACITY * capacity)));
  }

  async function load(rate: number): Promise<void> {
    for (const end = performance.now() + roundMs; performance.now() < end;)
      await Promise.all([placeOrders(rate), sleep(1000)]);
  }

  async function restart(...ids: string[]): Promise<void> {
    await nodes.kill(...ids);
    await sleep(FAULT_MS);
    await nodes.start(...ids);
  }

  const faults = Object.entries({
    "pause a": () => pause(nodes.children.get("a")!),
    "kill b": () => restart("b"),
    "pause a worker": () => pause(workers[0]!),
    "kill c": () => restart("c"),
    "kill a worker": () => workers.splice(1, 1, startWorker())[0]!.signal("SIGKILL"),
    "kill b and c": () => restart("b", "c"),
  });

  function diskOf(id: string): string {
    const folder = join(nodes.folder, id);
    const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
    return inMiB(
      files.reduce((sum, file) => sum + (statSync(join(folder, file), { throwIfNoEntry: false })?.size ?? 0), 0),
    );
  }

  try {
    await fillBacklog();
    const rate = ordersPerSecond ?? (await within("the rate is measured", sustainedRate(), DRAIN_LIMIT_MS));
    console.log(`placing ${rate} orders a second`);
    const ordersBefore = orders;
    let behind = 0;
    console.log(
      "round | fault | its seconds | orders | unfinished | heap / buffers / resident MiB of a, b, c and two workers | disk MiB of a, b, c",
    );
    for (let round = 0; round < rounds; round++) {
      const [name, fault] = faults[round % faults.length]!;
      const faulted = sleep(roundMs / 6).then(() => secondsOf(fault));
      const [seconds] = await within(name, Promise.all([faulted, load(rate)]));
      assert.equal(await unfinished("backlog"), backlog);
      // Until its probe is loaded, the signal would kill a worker.
      for (const worker of workers)
        await within(
          "a worker has started",
          worker.waitFor(({ event }) => event === "started"),
        );
      const memory = await Promise.all([...nodes.children.values(), ...workers].map(memoryOf));
      behind = await unfinishedOrders();
      console.log([round + 1, name, seconds, orders, behind, ...memory, IDS.map(diskOf).join(" ")].join(" | "));
    }
    if (judgesPace) {
      const allowed = MAX_SECONDS_BEHIND * rate;
      assert.ok(
        behind <= allowed,
        `${behind} orders are unfinished, over ${allowed}; they would hide a leak, or mimic one`,
      );
      // Placing waits for the cluster, so a rate that is far too high leaves few orders unfinished.
      const [placed, due] = [orders - ordersBefore, (rate * rounds * roundMs) / 1000];
      assert.ok(
        placed >= due / 2,
        `only ${placed} of ${due} orders were placed; the machine does not sustain this rate`,
      );
    }
    await within("all orders are finished", drain(), DRAIN_LIMIT_MS);
    assert.deepEqual(
      (await app.kv.getMany(COUNTERS)).map((found) => Number(found?.value ?? 0)),
      COUNTERS.map((_, index) => Math.floor((orders + COUNTERS.length - 1 - index) / COUNTERS.length)),
    );
    console.log(`each of ${orders} orders was applied exactly once`);
  } finally {
    for (const worker of workers) worker.signal("SIGKILL");
  }
}
