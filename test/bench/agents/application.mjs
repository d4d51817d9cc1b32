// The application of one product, which does what main.ts asks. It runs in the folder where DBOS is installed. Each
// product returns `start`, which starts a job that streams `source(data)` from one step, and `read`, which yields that
// job's values.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const CONCURRENCY = 100;
const LARGE_BYTES = 10 * 2 ** 20;
const wordOf = (n) => `word ${n} `;
const { product, module, ...settings } = JSON.parse(process.argv[2]);
const open = async () => (await import(module)).open(settings);

let firstYieldedAt;
/** The rests let a reader wait before the first value, and keep the job's end from being what wakes it. */
async function* source({ values, restMs }) {
  if (restMs) await sleep(restMs);
  firstYieldedAt = performance.now();
  for (let n = 0; n < values; n++) yield wordOf(n);
  if (restMs) await sleep(restMs);
}

const products = {
  async viewstamp() {
    const { jobs } = await open();
    const handler = async (job) => (await job.stream("answer", () => source(job.data))).length;
    jobs.work("agent", handler, { concurrency: CONCURRENCY });
    return {
      jobs,
      async start(data) {
        const { id } = await jobs.add("agent", data);
        return { id, result: () => jobs.result("agent", id) };
      },
      async *read(id) {
        for await (const { values } of jobs.read("agent", id)) yield* values;
      },
    };
  },

  /** A workflow starts in its caller's process, and writes from a step. Both are the fastest ways. */
  async dbos() {
    const { DBOS } = await import("@dbos-inc/dbos-sdk");
    const write = async (data) => {
      for await (const value of source(data)) await DBOS.writeStream("answer", value);
      await DBOS.closeStream("answer");
      return data.values;
    };
    const agent = DBOS.registerWorkflow((data) => DBOS.runStep(() => write(data), { name: "answer" }), {
      name: "agent",
    });
    DBOS.setConfig({
      name: "agent",
      systemDatabaseUrl: settings.url,
      systemDatabasePoolSize: 20,
      runAdminServer: false,
      enableOTLP: false,
      logLevel: "error",
    });
    await DBOS.launch();
    return {
      async start(data) {
        const handle = await DBOS.startWorkflow(agent)(data);
        return { id: handle.workflowID, result: () => handle.getResult() };
      },
      read: (id) => DBOS.readStream(id, "answer"),
    };
  },
};

process.on("disconnect", () => process.exit());
const { start, read, jobs } = await products[product]();

/** Waits until all nodes are members of one view, and returns that. */
async function settledView() {
  const statusOf = async (url) => (await fetch(`${url.replace("ws", "http")}/status`)).json();
  for (const end = performance.now() + 60_000; performance.now() < end; await sleep(100)) {
    const statuses = await Promise.all(settings.cluster.map(statusOf)).catch(() => [{}]);
    const [{ vid }] = statuses;
    if (statuses.every((one) => one.active && one.vid === vid && one.members.length === statuses.length)) return vid;
  }
  throw new Error("the nodes have not agreed on a view");
}

const actions = {
  /** Returns the milliseconds until all jobs have their results. */
  async finish({ count, values }) {
    const began = performance.now();
    const run = async () => {
      const { id, result } = await start({ values });
      assert.equal(await result(), values);
      return id;
    };
    const ids = await Promise.all(Array.from({ length: count }, run));
    const ms = performance.now() - began;
    const words = Array.from({ length: values }, (_, n) => wordOf(n));
    assert.deepEqual(await Array.fromAsync(read(ids.at(-1))), words);
    return ms;
  },

  /** Returns for each job the milliseconds from its source's first value to a waiting reader. */
  async firstValues({ count }) {
    const times = [];
    while (times.length < count) {
      const { id, result } = await start({ values: 1, restMs: 50 });
      for await (const _ of read(id)) times.push(performance.now() - firstYieldedAt);
      await result();
    }
    return times;
  },

  /** One job with a large value as its data, its step's result and its result. */
  async echo() {
    const errors = [];
    jobs.work("echo", (job) => job.step("echo", () => job.data), { onError: (error) => errors.push(error) });
    const data = randomBytes(LARGE_BYTES);
    const [view, began] = [await settledView(), performance.now()];
    const { id } = await jobs.add("echo", data);
    const addedMs = performance.now() - began;
    const result = await jobs.result("echo", id);
    const doneMs = performance.now() - began;
    assert.ok(data.equals(result), "a wrong result");
    return { addedMs, doneMs, viewChanges: (await settledView()) - view, errors: errors.length };
  },
};

process.on("message", async ([action, input]) => process.send(await actions[action](input)));
process.send("ready");
