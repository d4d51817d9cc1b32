// How a worker starts, limits, describes and hands back its attempts.
import { AsyncLocalStorage } from "node:async_hooks";
import { Buffer } from "node:buffer";
import { setImmediate } from "node:timers/promises";
import * as assert from "uvu/assert";
import { PermanentError, RetryAfter } from "../../../src/entry/jobs.ts";
import { detailOf, textOf } from "../../../src/services/jobs/client/failures.ts";
import { HandlerScheduler } from "../../../src/services/jobs/client/handler-scheduler.ts";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";
import { hold, start } from "./cluster.ts";
import { gate, type Loose } from "./support.ts";

const quiet = { onError() {} };
const hang = () => new Promise(() => {});
const numbered = (length: number, options = {}) => Array.from({ length }, (_, data) => ({ data, ...options }));

for (const handlerMs of [0, 1500, 5000])
  test(`handlers that block for ${handlerMs} ms each leave time for keep-alives`, async () => {
    let [now, iteration] = [0, 0];
    const callbacks: (() => void)[] = [];
    const session: Loose = { ttlMs: 10_000, trustedUntil: 10_000, driftPercent: 0 };
    const later = (...args) => ({ position: callbacks.push(args.at(-1)), cancel() {} });
    const scheduler = new HandlerScheduler(
      { now: () => now, afterIteration: later, setTimer: later } as Loose,
      () => session,
    );
    const runs: Loose[] = [];
    for (let n = 0; n < 8; n++)
      scheduler.take(() => {
        now += handlerMs;
        runs.push({ n, iteration, isTrusted: now < session.trustedUntil });
      });
    while (callbacks.length > 0) {
      for (const callback of callbacks.splice(0)) callback();
      await setImmediate();
      if (++iteration % 30 === 0) session.trustedUntil = now + session.ttlMs;
    }
    assert.is(runs.filter(({ n, isTrusted }, index) => isTrusted && n === index).length, 8);
    assert.is(new Set(runs.map((run) => run.iteration)).size, handlerMs === 0 ? 1 : 8);
  });

test("a handler sees the async context of neither another handler nor the caller of `add`", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const tenant = new AsyncLocalStorage();
  const handler = ({ id }) => {
    const seen = tenant.getStore();
    tenant.enterWith(id);
    return seen;
  };
  const added = await jobs.addMany("q", numbered(12));
  jobs.work("q", handler, { concurrency: 8 });
  for (const { id } of added) assert.is(await jobs.result("q", id), undefined);
  assert.is(await jobs.result("q", (await tenant.run("request", () => jobs.add("q", 0))).id), undefined);
});

test("a result is captured when its handler returns", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const shared = {};
  const added = await jobs.addMany("q", numbered(4));
  jobs.work("q", ({ data }) => Object.assign(shared, { data }), { concurrency: 4 });
  assert.equal(await Promise.all(added.map(({ id }) => jobs.result("q", id))), numbered(4));
});

test("a Buffer arrives as a Buffer, and a Uint8Array as a Uint8Array", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const value = {
    a: Uint8Array.of(1),
    b: new Map([["k", [Buffer.from("hi"), Uint8Array.of(2)]]]),
    7: Buffer.from("x"),
  };
  const check = (got) => assert.is(`${got.a} ${got.b.get("k").join(" ")} ${got[7]}`, "1 hi 2 x");
  jobs.work("q", async ({ data, step, waitFor }) => [data, await step("s", () => value), await waitFor("m")]);
  await jobs.schedule("s", { queue: "q", data: value, cron: "0 0 1 1 *" });
  for (const { id } of [await jobs.add("q", value), (await jobs.runSchedule("s"))!]) {
    await jobs.send("q", id, "m", value);
    ((await jobs.result("q", id)) as Loose).forEach(check);
    check((await jobs.get("q", id))!.data);
  }
  check(((await jobs.list("q")) as Loose).jobs[0].result[0]);
  check((await jobs.schedules())[0]!.data);
});

test("a failure is stored and logged with its cause and place, as plain text", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const [logged, { error }] = [[] as string[], console];
  console.error = (text) => logged.push(text);
  try {
    jobs.work("q", function renderInvoice() {
      throw new TypeError("fetch failed\x1b[2J", { cause: new AggregateError([new Error("ECONNREFUSED")]) });
    });
    const { id } = await jobs.add("q", 0, { attempts: 1 });
    await rejection(jobs.result("q", id), "JobFailed");
    const [{ detail, host }] = (await jobs.get("q", id))!.failures as Loose;
    for (const text of [detail, logged[0]]) assert.match(text, /renderInvoice.*ECONNREFUSED/s);
    assert.equal([logged.length, logged[0]!.includes("\x1b"), host.split(" ")[1]], [1, false, `${process.pid}`]);
  } finally {
    console.error = error;
  }
});

test("any thrown value has a bounded description", () => {
  const cyclic: Loose = { status: 429n };
  cyclic.cause = cyclic;
  assert.is(textOf(cyclic), '{"status":"429","cause":"…"}');
  const endless = () => Object.defineProperty(new Error("x".repeat(9999)), "cause", { get: endless });
  const hostile = new Proxy({}, { get: () => assert.unreachable() });
  for (const value of [null, undefined, Symbol(), Object.create(null), cyclic, endless(), hostile])
    assert.ok(textOf(value).length <= 1000 && (detailOf(value) ?? "").length <= 1500);
});

test("RetryAfter uses no attempt, and PermanentError skips the remaining ones", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const attempts: number[] = [];
  const handler = ({ attempt }) => {
    throw attempts.push(attempt) < 5 ? new RetryAfter(0.5) : new PermanentError("no such user");
  };
  jobs.work("q", handler, quiet);
  assert.match((await rejection(jobs.result("q", (await jobs.add("q", 0)).id), "JobFailed")).message, "no such user");
  assert.equal(attempts, [1, 1, 1, 1, 1]);
  assert.throws(() => new RetryAfter(Number.NaN), /ms must be/);
});

test("at the time limit a hung handler is aborted and fenced, and frees its place", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const seen: Loose[] = [];
  jobs.work("q", (job) => (seen.push(job) === 1 ? hang() : seen[0].signal.reason.code), { timeLimitMs: 1e9, ...quiet });
  const [hung, next] = await jobs.addMany("q", numbered(2, { attempts: 1, timeLimitMs: 5 }));
  assert.match((await rejection(jobs.result("q", hung!.id), "JobFailed")).message, "time limit of 5 ms");
  assert.is(await jobs.result("q", next!.id), "Timeout");
  await rejection(seen[0].step("late", assert.unreachable), "Fenced");
});

test("a worker with too many abandoned handlers says so, and continues when they end", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const [full, release] = [gate<Loose>(), gate()];
  const added = await jobs.addMany("q", numbered(151, { attempts: 1 }));
  jobs.work("q", () => release, { concurrency: 50, timeLimitMs: 1, onError: (error, job) => job ?? full.open(error) });
  assert.is((await full).code, "Overloaded");
  await rejection(jobs.result("q", added[149]!.id), "JobFailed");
  assert.is((await jobs.counts("q")).waiting, 1);
  release.open();
  await jobs.result("q", added[150]!.id);
});

for (const closed of ["worker", "client"])
  test(`a ${closed} whose grace ends hands its job back, with its attempt and its place in the key`, async () => {
    await using world = await start();
    const [jobs, other] = [await world.connect({ closeMs: 10_000 }), await world.connect()];
    const started = gate<AbortSignal>();
    const added = await jobs.addMany("q", numbered(2, { key: "k", attempts: 1 }));
    const end = gate();
    const worker = jobs.work("q", ({ signal }) => hold(signal, started).then(() => end));
    const signal = await started;
    await (closed === "worker" ? worker : jobs).close({ graceMs: 5 });
    const runs: string[] = [];
    other.work("q", ({ data, attempt }) => runs.push(`${data}/${attempt}`));
    await other.result("q", added[0]!.id);
    end.open();
    await other.result("q", added[1]!.id);
    assert.equal([signal.reason.code, runs], ["Closed", ["0/1", "1/1"]]);
  });

test("within the grace a handler can still add jobs, and its failure is recorded", async () => {
  await using world = await start();
  const [jobs, other] = [await world.connect(), await world.connect()];
  const closed = gate<unknown>();
  await jobs.add("q", 0, { attempts: 1 });
  const handler = async () => {
    closed.open(jobs.close({ graceMs: Infinity }));
    await jobs.add("q", 1);
    throw new Error("late");
  };
  jobs.work("q", handler, quiet);
  await closed;
  const { failed, waiting } = await other.counts("q");
  assert.equal([failed, waiting], [1, 1]);
});

test("`close` ends during an outage, and reports the outcome that it could not deliver", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const killed = gate();
  const dropped: unknown[] = [];
  await jobs.add("q", 0, { id: "j" });
  jobs.work("q", () => world.cluster.kill("a").then(killed.open), { onError: (_, job) => dropped.push(job?.id) });
  await killed;
  await jobs.close({ graceMs: 5 });
  assert.equal(dropped, ["j"]);
});

test("the latest progress of a running job reaches `get`", async () => {
  await using world = await start();
  const jobs = await world.connect();
  jobs.work("q", async ({ id, progress }) => {
    assert.throws(() => progress("x".repeat(2000)), /the limit is 1024/);
    for (const last of [1000, 2000]) {
      for (let done = 0; done <= last; done++) progress(done);
      while ((await jobs.get("q", id))!.progress !== last);
    }
    return "seen";
  });
  assert.is(await jobs.result("q", (await jobs.add("q", 0)).id), "seen");
});

test.run();
