// The application of one product: its worker, and the callers that main.ts asks for. It runs in the folder where the
// packages are installed. Each product returns a function that runs one job of so many recorded steps, and resolves to
// its result.
import { Agent, request } from "node:http";
import { createServer } from "node:http2";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const CONCURRENCY = 64;
const dataOf = (steps) => ({ steps, text: "x".repeat(100) });

async function handle({ steps }, step) {
  let sum = 0;
  for (let n = 0; n < steps; n++) sum += await step(`step ${n}`, async () => 1);
  return sum;
}

async function whenUp(attempt) {
  for (const end = performance.now() + 120_000; ; await sleep(200)) {
    try {
      // A server that is still starting may never answer.
      const limit = sleep(10_000).then(() => Promise.reject(new Error(`no answer to ${attempt}`)));
      return await Promise.race([attempt(), limit]);
    } catch (error) {
      if (performance.now() > end) throw error;
    }
  }
}

const products = {
  async viewstamp({ module, ...options }) {
    const { jobs } = await (await import(module)).open(options);
    jobs.work("flow", (job) => handle(job.data, job.step), { concurrency: CONCURRENCY });
    return async (steps) => jobs.result("flow", (await jobs.add("flow", dataOf(steps))).id);
  },

  async restate({ own, admin, ingress }) {
    const { createEndpointHandler, service } = await import("@restatedev/restate-sdk");
    const flow = service({
      name: "flow",
      handlers: { run: (ctx, data) => handle(data, (name, run) => ctx.run(name, run)) },
    });
    createServer(createEndpointHandler({ services: [flow], logger() {} })).listen(own, "127.0.0.1");
    // `fetch` would take several times the CPU.
    const options = {
      host: "127.0.0.1",
      method: "POST",
      agent: new Agent({ keepAlive: true }),
      headers: { "content-type": "application/json" },
    };
    const post = async (port, path, body) => {
      const response = await new Promise((resolve, reject) =>
        request({ ...options, port, path }, resolve)
          .on("error", reject)
          .end(JSON.stringify(body)),
      );
      if (response.statusCode >= 300) throw new Error(await text(response));
      return JSON.parse(await text(response));
    };
    await whenUp(() => post(admin, "/deployments", { uri: `http://127.0.0.1:${own}` }));
    return (steps) => post(ingress, "/flow/run", dataOf(steps));
  },

  /** A workflow starts in its caller's process. That is the fastest way, since queues are polled. */
  async dbos({ url }) {
    const { DBOS } = await import("@dbos-inc/dbos-sdk");
    const flow = DBOS.registerWorkflow((data) => handle(data, (name, run) => DBOS.runStep(run, { name })), {
      name: "flow",
    });
    DBOS.setConfig({
      name: "flow",
      systemDatabaseUrl: url,
      systemDatabasePoolSize: 20,
      runAdminServer: false,
      enableOTLP: false,
      logLevel: "error",
    });
    await DBOS.launch();
    return (steps) => flow(dataOf(steps));
  },

  /** BullMQ has no steps. Its manual records them with `updateData`. */
  async bullmq(connection) {
    const { Queue, QueueEvents, Worker } = await import("bullmq");
    const queue = new Queue("flow", { connection }).setMaxListeners(0);
    const events = new QueueEvents("flow", { connection }).setMaxListeners(0);
    const stepOf = (job) => async (name, run) => {
      const value = await run();
      await job.updateData({ ...job.data, [name]: value });
      return value;
    };
    new Worker("flow", (job) => handle(job.data, stepOf(job)), {
      connection,
      concurrency: CONCURRENCY,
      removeOnComplete: { count: 10_000 },
    });
    await events.waitUntilReady();
    return async (steps) => (await queue.add("flow", dataOf(steps))).waitUntilFinished(events);
  },
};

process.on("disconnect", () => process.exit());
const { product, ...settings } = JSON.parse(process.argv[2]);
const run = await products[product](settings);
await whenUp(() => run(0));
process.on("message", async ({ steps, inFlight, ms }) => {
  const start = performance.now();
  if (inFlight === "quiet") {
    const times = [];
    while (performance.now() - start < ms) {
      await sleep(20);
      const began = performance.now();
      await run(steps);
      times.push(performance.now() - began);
    }
    return process.send(1000 / times.sort((a, b) => a - b)[times.length >> 1]);
  }
  let jobs = 0;
  const caller = async () => {
    for (; performance.now() - start < ms; jobs++) if ((await run(steps)) !== steps) throw new Error("a wrong result");
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  process.send((1000 * jobs) / (performance.now() - start));
});
process.send("ready");
