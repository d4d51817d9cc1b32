// The law of `onDone`: it is called once for each job that ends done, and for no other. A lost session may skip it.
import { setImmediate } from "node:timers/promises";
import * as assert from "uvu/assert";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { test } from "../../harness/virtual-time.ts";
import { start } from "./cluster.ts";
import { fail, rule } from "./journal-support.ts";
import { gate, type Loose } from "./support.ts";

const ENDINGS = {
  returns: (job) => job.id,
  throws: () => fail(new Error("no")),
  throwsOnce: (job) => (job.attempt === 1 ? fail(new Error("no")) : job.id),
  sleeps: (job) => job.sleep("nap", 1000).then(() => job.id),
  hasUndo: (job) => job.step("charge", () => job.id, { undo() {} }),
  commits: (job) => job.commit({ result: job.id }),
  commitsAndThrows: (job) => job.commit({ result: job.id }).then(fail),
  commitsWithoutAwait: (job) => job.commit({ result: job.id }).catch(() => {}) && job.id,
  failsCheck: (job) => job.commit({ checks: [{ key: "k", version: 7 }], result: "no" }).catch(() => job.id),
};

for (let seed = 1; seed <= 12; seed++)
  rule(`onDone is called for the generated jobs that end done, seed ${seed}`, async ({ app }) => {
    const random = new Random(seed);
    const losesSessions = seed % 3 === 0;
    const calls: string[] = [];
    const handler = async (job) => {
      const result = await ENDINGS[job.data](job);
      if (random.chance(0.3)) app.jobs.cancel("q", job.id).catch(() => {});
      if (losesSessions && random.chance(0.05)) void app.loseSession();
      for (let turns = random.pick([0, 0, 1, 8]); turns > 0; turns--) await setImmediate();
      return result;
    };
    if (seed % 2 === 0) await app.jobs.configure("q", { retention: { done: { count: 0 }, cancelled: { count: 0 } } });
    const jobs = Array.from({ length: 60 }, (_, n) => ({ id: `j${n}`, data: random.pick(Object.keys(ENDINGS)) }));
    await app.jobs.addMany("q", jobs);
    const ends = Promise.allSettled(jobs.map(async ({ id }) => `${id}: ${await app.jobs.result("q", id)}`));
    const onDone = (result, job) => calls.push(`${job.id}: ${result}`);
    for (const concurrency of [1, 8]) app.jobs.work("q", handler, { concurrency, onDone, onError() {} });
    await app.advance(600_000);
    const done = (await ends).flatMap((end: Loose) => end.value ?? []);
    assert.ok(calls.length > 10 && done.length < jobs.length);
    assert.equal(calls.sort(), done.filter((one) => !losesSessions || calls.includes(one)).sort());
  });

for (const [how, onDone] of Object.entries({ throws: fail, rejects: (id) => Promise.reject(id) }))
  rule(`an onDone that ${how} is reported, and its job stays done`, async ({ app, errors }) => {
    const onError = (error, job) => errors.push(`${error} ${job.id} ${job.isLastAttempt}`);
    app.jobs.work("q", (job) => ENDINGS[job.id](job), { onDone, onError });
    for (const id of ["returns", "commits"]) await app.jobs.add("q", 0, { id });
    await app.drain();
    assert.equal(errors, ["returns returns false", "commits commits false"]);
    assert.is((await app.jobs.counts("q")).done, 2);
  });

rule("onDone gets results that are absent, large or cannot be stored", async ({ app }) => {
  const results = [undefined, new URL("a:b"), ...Array(300).fill("x".repeat(900))];
  const seen: unknown[] = [];
  await Promise.all(results.map((_, index) => app.jobs.add("q", index)));
  const onDone = (result, job) => seen.push(result === results[job.data]);
  app.jobs.work("q", (job) => results[job.data], { concurrency: 500, onDone, onError() {} });
  await app.drain();
  assert.equal(seen, Array(results.length).fill(true));
});

rule(
  "a handler that returns after its time limit causes no onDone",
  async ({ app, errors }) => {
    const late = gate();
    app.jobs.work("q", () => late, { timeLimitMs: 10, onDone: () => errors.push("done"), onError: () => late.open() });
    await app.jobs.add("q", 0, { attempts: 1 });
    await app.advance(1000);
    assert.equal([errors, (await app.jobs.counts("q")).failed], [[], 1]);
  },
  { handlerWaitMs: 0 },
);

rule("an onDone that is no function is refused", async ({ app }) => {
  assert.throws(() => app.jobs.work("q", () => {}, { onDone: "log" }), /onDone.*a function/);
});

test("onDone finds its job done, precedes the end of a close, and may await that close", async () => {
  await using world = await start({ nodes: 3 });
  const [jobs, other] = [await world.connect(), await world.connect()];
  const [started, finish] = [gate(), gate()];
  let seen: Loose;
  const worker = jobs.work("q", () => Promise.all([started.open(), finish]), {
    onDone: (_, { id }) => (seen = Promise.all([other.get("q", id), worker.close()])),
  });
  await jobs.add("q", 0);
  await started;
  await Promise.all([worker.close(), finish.open()]);
  assert.is((await seen)[0].state, "done");
});

for (const [seed, isFull] of [
  [1, true],
  [2, true],
  [3, false],
] as const)
  test(`onDone tells cancels from ends, with a ${isFull ? "full" : "free"} quota, seed ${seed}`, async () => {
    const random = new Random(seed);
    await using world = await start({ maxStateBytes: 100_000 });
    const [jobs, other] = [await world.connect(), await world.connect()];
    const added = await jobs.addMany("q", Array(20).fill({ data: 0 }));
    // Waits for results fill the quota, and then their own reserve.
    const [follower, waiting] = [
      await world.cluster.connect(),
      await other.addMany("later", Array(400).fill({ data: 0 })),
    ];
    let refusal: Loose;
    for (const { id } of isFull ? waiting : [])
      refusal ??= await follower.follow({ queue: "later", ids: [id] }).then(
        () => undefined,
        ({ code }) => code,
      );
    assert.is(refusal, isFull ? "QuotaExceeded" : undefined);
    const [returned, cancelled, calls] = [gate(), new Set(), []];
    let runs = 0;
    const handler = ({ id }) => {
      if (random.chance(0.5)) void jobs.cancel("q", id).then((was) => was && cancelled.add(id));
      if (++runs === added.length) returned.open();
    };
    const worker = jobs.work("q", handler, { concurrency: 4, onDone: (_, { id }) => calls.push(id), onError() {} });
    await returned;
    await worker.close();
    assert.ok(cancelled.size > 0 && calls.length > 0);
    assert.equal(
      calls.sort(),
      added
        .map(({ id }) => id)
        .filter((id) => !cancelled.has(id))
        .sort(),
    );
  });

test.run();
