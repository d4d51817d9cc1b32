// The law: no job starts while a closed worker's handler of another job with its key still runs in a live session, for
// up to five minutes. Nothing else waits for that handler.
import * as assert from "uvu/assert";
import { memoryStorage, open, startReplica } from "../../../mod.ts";
import { connectJobs } from "../../../src/entry/jobs.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { memory } from "../../../transports/memory.ts";
import { test, until } from "../../harness/virtual-time.ts";
import { rule } from "./journal-support.ts";
import { done, failed, gate, ids, type Loose, Replica } from "./support.ts";

const BOUND = 300_000;
const check = (name: string, body) => rule(name, body, { handlerWaitMs: 0 });
const nothing = () => {};

const HANDLERS = {
  "a handler": [(_, work) => work(), {}],
  "a step that its handler has left": [
    (job, work) => Promise.race([job.step("s", work), new Promise((end) => job.signal.addEventListener("abort", end))]),
    {},
  ],
  "a handler that has timed out": [(_, work) => work(), { timeLimitMs: 1, attempts: 1 }],
} as const;

for (const [what, [handler, options]] of Object.entries(HANDLERS))
  for (const [how, endsAt] of Object.entries({ "ends late": 60_000, hangs: Infinity }))
    check(`after close, the next job of a key waits for ${what} that ${how}`, async ({ app }) => {
      const end = gate();
      const worker = app.jobs.work("q", (job) => handler(job, () => end.then(nothing)), { onError() {} });
      await app.jobs.add("q", 0, { id: "old", key: "k", ...options });
      await app.jobs.add("q", 0, { id: "next", key: "k" });
      await app.advance(1);
      await worker.close({ graceMs: 0 });
      app.jobs.work("q", () => app.now);
      await app.advance(1);
      const { state, attempt } = await app.jobs.get("q", "old");
      assert.equal([state, attempt], ["attempts" in options ? "failed" : "done", 1]);
      assert.equal((await app.jobs.get("q", "next")).heldBy, { key: "k", id: "old" });
      if (endsAt !== Infinity) await app.advance(endsAt - 1).then(() => end.open());
      await app.advance(2 * BOUND);
      assert.is((await app.jobs.get("q", "next")).result, 1 + Math.min(endsAt, BOUND));
    });

const CLIENTS = {
  "a handle": async (options) => {
    const app = await open(options);
    return { jobs: app.jobs, close: () => app.close({ graceMs: 0 }) };
  },
  "a job client": async (options) => {
    const jobs = await connectJobs(options);
    return { jobs, close: () => jobs.close() };
  },
};

for (const [what, connectTo] of Object.entries(CLIENTS))
  test(`${what} that has closed frees each key when its handler ends, and then ends its session`, async () => {
    const options = { cluster: { a: "memory://a" }, transport: memory() };
    await using replica = await startReplica({
      ...options,
      id: "a",
      machines: builtInMachines,
      storage: memoryStorage(),
    });
    await using jobs = await connectJobs(options);
    const leaving = await connectTo({ ...options, sessionTtlMs: 60_000 });
    const [ends, begun] = [
      { a: gate(), b: gate() },
      { a: gate(), b: gate(), c: gate() },
    ];
    const handler = ({ key, signal }) => {
      begun[key].open();
      return ends[key] ?? new Promise((end) => signal.addEventListener("abort", end));
    };
    leaving.jobs.work("q", handler as never, { concurrency: 3 });
    for (const key of "abc") for (const n of [1, 2]) await jobs.add("q", 0, { id: key + n, key });
    await Promise.all(Object.values(begun));
    await leaving.close();
    jobs.work("q", nothing);
    const result = (id: string) => jobs.result("q", id);
    const blocked = async () => (await jobs.list("q", { state: "blocked" })).jobs.map(({ id }) => id);
    await Promise.all(["a1", "b1", "c2"].map(result));
    assert.equal(await blocked(), ["a2", "b2"]);
    ends.a.open();
    await result("a2");
    assert.equal(await blocked(), ["b2"]);
    ends.b.open();
    await result("b2");
    await until("the session's end", async () => (await replica.status()).sessions === 1);
  });

test("generated closes keep the law, also across snapshots", () => {
  let waits = 0;
  for (let seed = 1; seed <= 50; seed++) {
    const random = new Random(seed);
    let replica = new Replica();
    let kept: Loose[] = [];
    const added: string[] = [];
    const leave = (session: string, rows: Loose[]) =>
      replica.work(session, 0, [], { host: "h", leave: true, keeps: rows.map(({ token }) => token) });
    const take = (session: string) => {
      const { jobs } = replica.work(session, 9, [], { host: "h" });
      for (const { id, key } of jobs)
        for (const row of kept) assert.ok(row.key !== key || row.id === id, `seed ${seed}: ${id} overlaps ${row.id}`);
      return jobs;
    };
    const run = () => {
      const jobs = take("1.1");
      const outcomes = jobs.map((job) => (random.chance(0.8) ? done(job) : failed(job)));
      replica.work("1.1", 0, outcomes, { host: "h" });
      return jobs.length;
    };
    const add = (step: number) => {
      added.push(`j${step}`);
      replica.add(`j${step}`, { data: 0, key: random.pick(["a", "b"]), attempts: 1 });
    };
    const moves = [
      add,
      add,
      run,
      (step: number) => {
        const session = `2.${step}`;
        const rows = take(session).filter(() => random.chance(0.8));
        assert.is(leave(session, rows).kept.length, rows.length);
        kept.push(...rows.map((job) => ({ ...job, session, until: replica.date + BOUND })));
      },
      () => {
        const [{ session = "3.1" } = {}] = kept.splice(random.integer(0, 1), 1);
        const others = kept.filter((row) => row.session === session);
        if (random.chance(0.5)) return leave(session, others);
        replica.endSession(session);
        kept = kept.filter((row) => !others.includes(row));
      },
      () => replica.run(random.pick(["cancel", "retry", "remove"]), { queue: "q", id: random.pick(["j", ...added]) }),
      () => {
        replica.advance(random.pick([1000, BOUND / 2]));
        kept = kept.filter(({ until }) => until > replica.date);
      },
      () => {
        const copy = replica.restored();
        assert.equal([copy.snapshot(), copy.state.bytes], [replica.snapshot(), replica.state.bytes]);
        replica = copy;
      },
    ];
    for (let step = 0; step < 60; step++) random.pick(moves)(step);
    while (run() > 0);
    for (const id of added) {
      const { state, key } = replica.ask("get", { queue: "q", id }) ?? {};
      if (state !== "blocked") continue;
      assert.ok(
        kept.some((row) => row.key === key),
        `seed ${seed}: ${id} waits for nothing`,
      );
      waits++;
    }
    replica.advance(BOUND);
    assert.is(replica.state.keptKeys.size, 0);
  }
  assert.ok(waits > 10, `${waits} jobs have waited`);
});

test("a debounce is kept like a key, and a job without either keeps nothing", () => {
  const replica = new Replica();
  const debounce = { id: "d", ms: 1 };
  replica.add("plain", { data: 0 });
  replica.run("add", { queue: "q", data: 0, debounce });
  replica.advance(1);
  const { jobs } = replica.work("2.1", 2, [], { host: "h" });
  const { kept } = replica.work("2.1", 0, [], { host: "h", leave: true, keeps: jobs.map(({ token }) => token) });
  assert.equal(kept, [jobs[1].token]);
  const again = replica.work("1.1", 2);
  replica.run("add", { queue: "q", data: 1, debounce });
  replica.advance(1);
  assert.equal(ids(replica.work("1.1", 1, again.jobs.map(done))), []);
  replica.endSession("2.1");
  assert.is(replica.work("1.1", 1).jobs[0].data, 1);
});

test.run();
