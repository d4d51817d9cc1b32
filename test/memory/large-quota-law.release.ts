// Large values that compete for the quota, on a real node in virtual time. The arguments are the number of histories
// and the first seed.

import process from "node:process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../src/entry/jobs.ts";
import { connectCore } from "../../src/kernel/client/core.ts";
import { MAX_SLOTS } from "../../src/kernel/client/options.ts";
import { CLIENT_SERVICES } from "../../src/services/app/services.ts";
import { commit } from "../../src/services/commit/client.ts";
import { JobClient } from "../../src/services/jobs/client/client.ts";
import { TIMEOUTS } from "../../src/services/jobs/client/timeouts.ts";
import { JOBS_SIGNATURE } from "../../src/services/jobs/machine/signature.ts";
import { HELD_MS } from "../../src/services/jobs/machine/state/held-results.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import { VirtualCluster } from "../services/channels/virtual-cluster.ts";
import { type Loose, Replica, stage } from "../services/jobs/support.ts";

const [runs = 4, firstSeed = 1] = process.argv.slice(2).map(Number).filter(Boolean);
const QUOTA = 6_000_000;

async function start(seed: number, maxStateBytes = QUOTA) {
  const options = { seed, machine: viewstampJobs, maxStateBytes, snapshotEveryBytes: 4 * QUOTA };
  const cluster = await new VirtualCluster(options).start();
  const { clock } = cluster;
  const clients: Loose[] = [];
  return {
    run: (promise) => cluster.run(promise),
    clock,
    sleep: (ms: number) => new Promise<void>((resolve) => clock.at(clock.now() + ms, resolve)),
    async connect() {
      const transport = cluster.transport();
      const options: Loose = { cluster: { a: "memory://a" }, transport, environment: clock, silenceMs: 4000 };
      const core = await cluster.run(
        connectCore({
          ...options,
          services: CLIENT_SERVICES,
          machines: [JOBS_SIGNATURE],
          reservedSlots: () => MAX_SLOTS,
        }),
      );
      clients.push(new JobClient(core, commit, { host: "h" }));
      return { jobs: clients.at(-1), cut: transport.cut, delay: transport.delay };
    },
    async liveBytes() {
      const { gauges } = await cluster.run(cluster.running.get("a").status());
      return gauges.find(({ name }) => name === "state_bytes").value;
    },
    async [Symbol.asyncDispose]() {
      await cluster.run(Promise.all(clients.map((client) => client.close({ graceMs: 0 }))));
      await cluster.end("kill");
    },
  };
}

for (let seed = firstSeed; seed < firstSeed + runs; seed++)
  test(`every caller that waits gets its large result, and then holds no quota (seed ${seed})`, async () => {
    const random = new Random(seed);
    await using world = await start(seed);
    const [worker, ...callers] = [await world.connect(), await world.connect(), await world.connect()];
    const sizes = Array.from({ length: random.integer(12, 24) }, () => random.integer(70_000, QUOTA / 4));
    if (seed % 3 === 0) await world.run(worker.jobs.configure("q", { retention: { done: { count: 0 } } }));
    const added = await world.run(
      worker.jobs.addMany(
        "q",
        sizes.map((data) => ({ data })),
      ),
    );
    const lengths = added.map(({ id }) =>
      Promise.all(
        Array.from({ length: random.integer(1, 3) }, () => {
          const timeoutMs = random.chance(0.2) ? random.integer(100, 900) : Infinity;
          return random
            .pick(callers)
            .jobs.result("q", id, { timeoutMs })
            .then(
              ({ length }) => length,
              ({ code }) => code,
            );
        }),
      ),
    );
    await world.clock.advance(50);
    for (const { delay } of callers) delay(random.integer(1, 40));
    // These notices are lost, and their jobs may be dropped before the caller asks again.
    if (seed % 2 === 0) {
      callers[0].cut(true);
      void world.sleep(1500).then(() => callers[0].cut(false));
    }
    const concurrency = random.integer(2, 24);
    worker.jobs.work("q", ({ data }) => new Uint8Array(data), { concurrency, onError() {} });
    for (const [index, own] of (await world.run(Promise.all(lengths))).entries())
      for (const length of own) if (length !== "Timeout") assert.is(length, sizes[index]);
    // A caller that has given up and missed its notice does not know of the hold.
    await world.clock.advance(seed % 2 === 0 ? HELD_MS + 10_000 : 10_000);
    assert.ok((await world.liveBytes()) < 50_000);
  });

test("a held result counts once, and is droppable again after a release, its session or its time", () => {
  const ends = [
    (replica) => replica.run("releaseResult", { queue: "q", id: "j" }, "1.2"),
    (replica) => replica.endSession("1.2"),
    (replica) => replica.advance(HELD_MS),
  ];
  for (const [index, end] of ends.entries()) {
    const replica = new Replica();
    const follow = () => replica.run("follow", { queue: "q", ids: ["j"] }, "1.2");
    replica.add("j");
    const [{ id, token }] = replica.work("1.1", 1, [], { host: "h", level: 5 }).jobs;
    if (index > 0) follow();
    replica.work("1.1", 0, [{ id, token, ok: true, parts: stage(replica, "q", 100_000) }], { host: "h", level: 5 });
    if (index === 0) follow();
    const sizes = () => [replica.state.bytes, replica.state.droppableBytes].map((bytes) => Math.floor(bytes / 100_000));
    replica.run("releaseResult", { queue: "q", id }, "1.3");
    assert.equal(sizes(), [1, 0]);
    end(replica);
    assert.equal(sizes(), [1, 1]);
  }
});

/** Adds jobs until the quota refuses one, or there are `count`. */
async function backlog(world, jobs, bytes: number, count = Infinity) {
  const ids: string[] = [];
  while (ids.length < count) {
    const added = await world.run(jobs.add("q", new Uint8Array(bytes)).catch(() => undefined));
    if (added === undefined) break;
    ids.push(added.id);
  }
  return ids;
}

const endsOf = (world, jobs, ids: string[]) =>
  world.run(
    Promise.all(
      ids.map((id) =>
        jobs.result("q", id).then(
          () => "done",
          ({ message }) => message,
        ),
      ),
    ),
  );

for (let seed = firstSeed; seed < firstSeed + runs; seed++)
  test(`an accepted backlog drains at any concurrency, and repeats no step (seed ${seed})`, async () => {
    const random = new Random(seed);
    await using world = await start(seed);
    const workers = [await world.connect(), await world.connect()];
    const { jobs } = workers[0];
    const isFull = seed % 4 !== 3;
    const ids = await backlog(world, jobs, random.integer(140_000, 300_000), isFull ? Infinity : 8);
    // A job needs all that a full backlog leaves, or half of what another leaves. One that sleeps needs half of that.
    const sleeps = seed % 4 === 2;
    const share = (isFull ? 1 : 0.5) * (sleeps ? 0.45 : 1);
    const need = ((QUOTA - (await world.liveBytes())) * share * 8) / 9 - 50_000;
    const count = sleeps ? 2 : random.integer(2, 6);
    const value = new Uint8Array(Math.floor(need / count));
    const [hasUndo, stepMs] = [random.chance(0.4), random.integer(0, 300)];
    let steps = 0;
    const handler = async (job) => {
      for (let step = 1; step < count; step++)
        await job.step(`${step}`, () => world.sleep(stepMs).then(() => ++steps && value), hasUndo ? { undo() {} } : {});
      if (sleeps) await job.sleep("sleep", 20_000);
      await job.step("mail", () => "m".repeat(1000));
      return value;
    };
    const ends = endsOf(world, jobs, ids);
    for (const { jobs } of workers) jobs.work("q", handler, { concurrency: random.integer(4, 12), onError() {} });
    assert.equal([await ends, steps], [ids.map(() => "done"), ids.length * (count - 1)]);
  });

for (let seed = firstSeed; seed < firstSeed + 2 * runs; seed++)
  test(`an accepted backlog of families drains, and repeats no step (seed ${seed})`, async () => {
    const random = new Random(seed);
    await using world = await start(seed);
    const { jobs } = await world.connect();
    const isFull = seed % 4 !== 3;
    const ids = await backlog(world, jobs, isFull ? random.integer(140_000, 300_000) : 10, isFull ? Infinity : 24);
    // Each generation has a step, and the last also a result. There is free quota for the step of one more parent.
    const queues = ["q", ...random.pick([["r"], ["r"], ["q"], ["r", "s"], ["r", "q"]])];
    const room = (QUOTA - (await world.liveBytes())) * (isFull ? 1 : 0.5);
    const value = new Uint8Array(Math.floor((room * 8) / 9 / (queues.length + 2)) - 10_000);
    const stepMs = random.integer(0, 300);
    let steps = 0;
    const handler = async (job) => {
      const generation = typeof job.data === "number" ? job.data : 0;
      await job.step("large", () => world.sleep(stepMs).then(() => ++steps && value));
      if (generation === queues.length - 1) return value;
      await job.child("child", queues[generation + 1], generation + 1);
    };
    const ends = endsOf(world, jobs, ids);
    for (const queue of new Set(queues))
      jobs.work(queue, handler, { concurrency: random.pick([1, 4, 16]), onError() {} });
    assert.equal([await ends, steps], [ids.map(() => "done"), ids.length * queues.length]);
  });

test("a family that cannot go on keeps no other job from its turn", async () => {
  const stops = {
    noWorker: () => {},
    paused: (jobs) => [jobs.pause("r"), jobs.work("r", () => {})],
    sleeps: (jobs) => jobs.work("r", (job) => job.sleep("days", 1e9)),
    awaitsMessage: (jobs) => jobs.work("r", (job) => job.waitFor("approval")),
    blocked: (jobs) => [jobs.add("r", 0, { key: "k", delayMs: 1e9 }), jobs.work("r", () => {})],
  };
  for (const [name, stop] of Object.entries(stops)) {
    await using world = await start(1);
    const { jobs } = await world.connect();
    stop(jobs);
    const [first, ...ids] = await backlog(world, jobs, 600_000);
    const handler = async (job) => {
      await job.step("large", () => new Uint8Array(400_000));
      if (job.id === first) await job.child("child", "r", 0, { key: "k" });
    };
    jobs.work("q", handler, { concurrency: 3, onError() {} });
    const began = world.clock.now();
    assert.equal(await endsOf(world, jobs, ids), Array(ids.length).fill("done"), name);
    assert.ok(world.clock.now() - began < 60_000, name);
  }
});

/** Runs the body with shorter waits, which take fewer heartbeats to simulate. */
const impatiently = (body: () => Promise<void>) => async () => {
  const usual = { ...TIMEOUTS };
  Object.assign(TIMEOUTS, { quotaWaitMs: 5000, turnWaitMs: 40_000 });
  await body().finally(() => Object.assign(TIMEOUTS, usual));
};

test(
  "a value outwaits a slow job ahead of it, but not one that never ends",
  impatiently(async () => {
    for (const aheadMs of [20_000, 1e9]) {
      await using world = await start(1);
      const { jobs } = await world.connect();
      const [first, ...ids] = await backlog(world, jobs, 600_000);
      const handler = async (job) => {
        await job.step("large", () => world.sleep(job.id === first ? 0 : 500).then(() => new Uint8Array(500_000)));
        if (job.id === first) await world.sleep(aheadMs);
      };
      jobs.work("q", handler, { concurrency: 3, onError() {} });
      const began = world.clock.now();
      assert.equal(
        await endsOf(world, jobs, ids),
        ids.map(() => "done"),
      );
      assert.is(Math.floor((world.clock.now() - began) / 20_000), aheadMs === 20_000 ? 1 : 2);
    }
  }),
);

test(
  "a job that fails for lack of quota can be retried, unless it has given up large steps for the others",
  impatiently(async () => {
    const [large, huge] = [new Uint8Array(600_000), new Uint8Array(2_500_000)];
    const handlers = {
      step: (job) => job.step("huge", () => huge),
      result: (job) => job.step("small", () => 1).then(() => huge),
      givesWay: (job) => job.step("large", () => large).then(() => huge),
      saga: (job) => job.step("large", () => large, { undo() {} }).then(() => huge),
    };
    for (const [name, handler] of Object.entries(handlers)) {
      await using world = await start(1);
      const { jobs } = await world.connect();
      jobs.work("other", (job) => job.step("large", () => new Uint8Array(3_500_000)).then(() => job.waitFor("go")));
      await world.run(jobs.add("other", 0, { id: "j" }));
      await world.clock.advance(2000);
      jobs.work("q", handler, { onError() {} });
      await world.run(jobs.add("q", 0, { id: "j" }));
      const [end] = await endsOf(world, jobs, ["j"]);
      assert.match(end, name === "givesWay" ? "JobOutOfRoom" : "which the quota", name);
      if (name === "givesWay") continue;
      await world.run(jobs.cancel("other", "j"));
      assert.is(await world.run(jobs.retry("q", "j")), true, name);
      assert.equal(await endsOf(world, jobs, ["j"]), ["done"], name);
    }
  }),
);

test.run();
