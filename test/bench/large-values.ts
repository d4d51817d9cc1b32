// What values of 10 MiB cost a worker and a cluster. Run with `steps` or `link`.
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { connectJobs, viewstampJobs } from "../../src/entry/jobs.ts";
import { startReplica } from "../../src/hosting/setup/replica.ts";
import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import type { Connection, Transport } from "../../src/kernel/protocol/transport.ts";
import { memoryStorage } from "../../src/kernel/storage/memory.ts";
import { memoryNetwork } from "../../transports/memory.ts";
import { smallNodes } from "../memory/nodes.ts";
import type { Loose } from "../services/jobs/support.ts";

const BYTES = 10 * 2 ** 20;
const STEPS = 1000;
const [part = "steps", mbits = "50"] = process.argv.slice(2);

const row = (id: number) => ({ id: 1e6 + id, role: "user", text: `message ${1e6 + id}`, tags: ["a", "b"] });
const rowCount = Math.floor(BYTES / encodeValue(row(0)).length);
const VALUES = {
  text: () => "x".repeat(BYTES),
  bytes: () => new Uint8Array(BYTES).fill(1),
  objects: () => ({ rows: Array.from({ length: rowCount }, (_, id) => row(id)) }),
  "one object": () => Object.fromEntries(Array.from({ length: BYTES / 10 }, (_, id) => [`k${1e6 + id}`, 1])),
};

async function timeSteps(): Promise<void> {
  await using nodes = await smallNodes();
  await nodes.start(1024);
  await using jobs = await connectJobs({ cluster: nodes.cluster });
  const errors: unknown[] = [];
  const step = (job, n: number) => job.step(`${n}`, async () => n);
  const HANDLERS = {
    "in a row": async (job) => {
      for (let n = 0; n < STEPS; n++) await step(job, n);
    },
    "at once": (job) => Promise.all(Array.from({ length: STEPS }, (_, n) => step(job, n))).then(() => {}),
  };
  for (const [kind, make] of Object.entries({ none: () => 0, ...VALUES }))
    for (const [order, handler] of Object.entries(HANDLERS)) {
      const queue = `${kind} ${order}`;
      const { id } = await jobs.add(queue, make());
      const delays = monitorEventLoopDelay({ resolution: 5 });
      const [began, cpu] = [performance.now(), process.cpuUsage()];
      delays.enable();
      const worker = jobs.work(queue, handler, { onError: (error) => errors.push(error) });
      await jobs.result(queue, id);
      const { user, system } = process.cpuUsage(cpu);
      const figures = {
        ms: performance.now() - began,
        cpuMs: (user + system) / 1000,
        longestPauseMs: delays.max / 1e6,
      };
      const rounded = Object.entries(figures).map(([name, value]) => `${name} ${Math.round(value)}`);
      console.log(`${queue}: ${rounded.join(", ")}, errors ${errors.length}`);
      await worker.close();
      await jobs.remove(queue, id);
    }
}

/** A host whose connections share one link, on which a frame waits for all earlier ones. */
function throttled(inner: Transport): Transport {
  let freeAt = 0;
  let last: Promise<unknown> = Promise.resolve();
  const slow = (connection: Connection): Connection => {
    const send = connection.send.bind(connection);
    connection.send = (frame) => {
      const copy = frame.slice();
      const at = (freeAt = Math.max(freeAt, performance.now()) + (8 * frame.length) / (1000 * Number(mbits)));
      last = last.then(() => at - performance.now() > 1 && sleep(at - performance.now())).then(() => send(copy));
    };
    return connection;
  };
  return {
    dial: (url, handler) => slow(inner.dial(url, handler)),
    listen: (url, accept, options) => inner.listen(url, (connection) => accept(slow(connection)), options),
  };
}

async function timeLink(): Promise<void> {
  const network: Loose = memoryNetwork();
  const cluster = { a: "memory://a", b: "memory://b", c: "memory://c" };
  const host = () => throttled(network.transport());
  const start = (id: string) =>
    startReplica({ id, cluster, storage: memoryStorage(), transport: host(), machines: [viewstampJobs] });
  const replicas = await Promise.all(Object.keys(cluster).map(start));
  const [sender, worker] = [0, 1].map(() => connectJobs({ cluster: Object.values(cluster), transport: host() }));
  const jobs = await sender!;
  const errors: unknown[] = [];
  (await worker!).work("q", (job) => job.step("s", () => job.data), { onError: (error) => errors.push(error) });
  await jobs.result("q", (await jobs.add("q", 0)).id);
  const viewOf = async () => Math.max(...(await Promise.all(replicas.map(async (one) => (await one.status()).vid))));
  const [first, began] = [await viewOf(), performance.now()];
  const { id } = await jobs.add("q", VALUES.text());
  const addedMs = Math.round(performance.now() - began);
  const { length } = (await jobs.result("q", id)) as string;
  const ms = Math.round(performance.now() - began);
  console.log({ mbits, length, addedMs, ms, viewChanges: (await viewOf()) - first, errors });
  await Promise.all([jobs.close(), (await worker!).close()]);
  await Promise.all(replicas.map((one) => one.stop()));
}

await (part === "link" ? timeLink() : timeSteps());
