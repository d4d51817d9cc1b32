// The jobs client against a cluster in this process.
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { rejection } from "../../harness/rejection.ts";
import { block, test } from "../../harness/virtual-time.ts";
import { hold, start } from "./cluster.ts";
import { gate, type Loose } from "./support.ts";

test("workers run each job, at most `concurrency` at once, and callers get the results", async () => {
  await using world = await start();
  const [jobs, other] = [await world.connect(), await world.connect()];
  let [running, most] = [0, 0];
  const handler = async ({ data }) => {
    most = Math.max(most, ++running);
    await jobs.counts("square");
    running--;
    return { square: data * data, padding: "x".repeat(data % 10 === 0 ? 60_000 : 0) };
  };
  const added = await Promise.all(Array.from({ length: 100 }, (_, n) => jobs.add("square", n)));
  const results = Promise.all(added.map(({ id }) => jobs.result("square", id)));
  other.work("square", handler, { concurrency: 8 });
  for (const [n, { square }] of (await results).entries() as Loose) assert.is(square, n * n);
  assert.equal([most, (await jobs.counts("square")).done], [8, 100]);
});

test("`result` rejects with JobFailed after the last attempt, and `retry` runs the job again", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const errors: unknown[] = [];
  const handler = () => (errors.length < 2 ? Promise.reject(new RangeError("no mailbox")) : "sent");
  jobs.work("mail", handler, { onError: (_, job) => errors.push(job?.attempt) });
  const { id } = await jobs.add("mail", {}, { id: "m", attempts: 2, backoffMs: 1 });
  const { message } = await rejection(jobs.result("mail", id), "JobFailed");
  assert.equal([message, errors], ['job "m" of queue "mail" failed after 2 attempts: RangeError: no mailbox', [1, 2]]);
  assert.is(await jobs.retry("mail", id), true);
  assert.is(await jobs.result("mail", id), "sent");
  await rejection(jobs.result("mail", "other"), "JobNotFound");
});

test("a result that cannot be stored does not make the job run again", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const results = [new Response(), "x".repeat(11 * 2 ** 20)];
  jobs.work("q", ({ data }) => results[data]);
  for (const index of results.keys()) {
    const { id } = await jobs.add("q", index);
    assert.match((await rejection(jobs.result("q", id), "InvalidInput")).message, "is done, but its result was not");
    const { state, attempt } = (await jobs.get("q", id))!;
    assert.equal([state, attempt], ["done", 1]);
  }
});

test("a stalled worker is stopped by its signal before another runs the job, and its outcome is dropped", async () => {
  await using world = await start();
  const [stalling, jobs] = [await world.connect({ sessionTtlMs: 300 }), await world.connect()];
  const seen = gate<unknown[]>();
  const worker = stalling.work("q", ({ signal }) => {
    const before = signal.aborted;
    void worker.close();
    block(320);
    seen.open([before, signal.aborted, signal.reason.code]);
    return "stale";
  });
  const { id } = await jobs.add("q", null);
  assert.equal(await seen, [false, true, "SessionExpired"]);
  jobs.work("q", ({ attempt }) => attempt);
  assert.is(await jobs.result("q", id), 2);
});

test("cancelling a running job aborts its signal", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const started = gate<AbortSignal>();
  jobs.work("q", ({ data, signal }) => (data === "next" ? data : hold(signal, started)));
  const [first, next] = [await jobs.add("q", "first", { key: "k" }), await jobs.add("q", "next", { key: "k" })];
  const signal = await started;
  const outcome = rejection(jobs.result("q", first.id), "JobCancelled");
  assert.is(await jobs.cancel("q", first.id), true);
  await outcome;
  assert.equal([await jobs.result("q", next.id), signal.reason.code], ["next", "JobCancelled"]);
});

test("closing a worker finishes what it has begun and takes nothing more; closing the client aborts", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const [started, finish] = [gate(), gate()];
  const worker = jobs.work("q", () => {
    started.open();
    return finish;
  });
  await Promise.all([jobs.add("q", 1), jobs.add("q", 2, { id: "second" })]);
  await started;
  const closing = worker.close();
  assert.is(await Promise.race([closing, jobs.counts("q").then(() => "open")]), "open");
  finish.open();
  await closing;
  const [{ counts, workers }] = (await jobs.queues()) as Loose;
  assert.equal([counts.done, counts.waiting, workers], [1, 1, 0]);

  const held = gate<AbortSignal>();
  const last = jobs.work("q", ({ signal }) => hold(signal, held));
  const signal = await held;
  await Promise.all([rejection(jobs.result("q", "second"), "Closed"), jobs.close(), last.close()]);
  assert.is(signal.reason.code, "Closed");
  assert.is((await (await world.connect()).get("q", "second"))?.state, "waiting");
});

test("workers and waiting results ride out an outage that ends their session", async () => {
  await using world = await start();
  const [caller, jobs] = [await world.connect({ sessionTtlMs: 400 }), await world.connect({ sessionTtlMs: 600 })];
  const [started, lost] = [gate(), gate()];
  jobs.work("q", ({ attempt, signal }) => (attempt > 1 ? "again" : hold(signal, started).then(lost.open)));
  const result = caller.result("q", (await caller.add("q", null, { attempts: 9 })).id);
  await started;
  await caller.counts("q");
  await world.cluster.kill("a");
  await lost;
  const late = await world.connect({ lazy: true, timeoutMs: 1 });
  const declared = late.schedule("s", { queue: "other", everyMs: 3_600_000 });
  await late.work("q", () => {}).close();
  await world.cluster.restart("a");
  assert.is(await result, "again");
  assert.is((await declared).nextAt % 3_600_000, 0);
});

test("a schedule that two instances declare gives each slot one job", async () => {
  await using world = await start();
  const instances = [await world.connect(), await world.connect()];
  const slots: number[] = [];
  const enough = gate();
  for (const jobs of instances) jobs.work("q", ({ slot }) => void (slots.push(slot!) === 4 && enough.open()));
  await Promise.all(instances.map((jobs) => jobs.schedule("tick", { queue: "q", everyMs: 100 })));
  await enough;
  assert.equal([await instances[0]!.unschedule("tick"), await instances[1]!.unschedule("tick")], [true, false]);
  assert.equal([new Set(slots).size, slots.filter((slot) => slot % 100 !== 0)], [slots.length, []]);
});

test("rights are by queue, also for schedules", async () => {
  const secret = generateSecret();
  await using world = await start({ secret });
  const connect = async (...rights: string[]) =>
    world.connect({ credential: await issueCredential({ secret, subject: "test", rights }) });
  const admin = await connect("admin");
  const jobs = await connect("viewstampJobs:write:mine", "viewstampJobs:read:shared");
  await admin.schedule("theirs", { queue: "hidden", everyMs: 3_600_000 });
  await admin.schedule("shared", { queue: "shared", everyMs: 3_600_000 });
  await rejection(jobs.add("shared", 1), "Forbidden");
  await rejection(jobs.result("hidden", "x"), "Forbidden");
  for (const name of ["theirs", "shared"])
    await rejection(jobs.schedule(name, { queue: "mine", everyMs: 1000 }), "Forbidden");
  await rejection(jobs.unschedule("shared"), "Forbidden");
  assert.equal(
    (await jobs.schedules()).map(({ name }) => name),
    ["shared"],
  );
  const refused = gate<Loose>();
  jobs.work("shared", () => {}, { onError: refused.open });
  assert.is((await refused).code, "Forbidden");
  admin.work("shared", () => "readable");
  assert.is(await jobs.result("shared", (await admin.add("shared", 1)).id), "readable");
});

test("a child needs the right to its queue, and its refusal affects no other call", async () => {
  const secret = generateSecret();
  await using world = await start({ secret });
  const connect = async (...rights: string[]) =>
    world.connect({ credential: await issueCredential({ secret, subject: "test", rights }) });
  const parents = await connect("viewstampJobs:write:order", "viewstampJobs:write:mail");
  (await connect("viewstampJobs:write:mail")).work("mail", () => "sent");
  parents.work("order", (job) =>
    Promise.all([
      job.child("mail", "mail", 0),
      job.child("pay", "hidden", 0).catch(({ code }) => code),
      job.step("log", () => "logged"),
    ]),
  );
  const { id } = await parents.add("order", 0);
  assert.equal(await parents.result("order", id), ["sent", "Forbidden", "logged"]);
  assert.is((await (await connect("admin")).counts("hidden")).waiting, 0);
});

test("at the quota `add` is refused, but an application can start and drain its queue", async () => {
  await using world = await start({ maxStateBytes: 1024 * 1024 });
  const jobs = await world.connect();
  const declare = () => jobs.schedule("daily", { queue: "q", cron: "0 9 1 1 *" });
  await declare();
  const added: string[] = [];
  const fill = async () => {
    for (;;) added.push((await jobs.add("q", new Uint8Array(100_000))).id);
  };
  await rejection(fill(), "QuotaExceeded");
  await declare();
  jobs.work("q", () => {});
  for (const id of added) await jobs.result("q", id);
  assert.is(await jobs.remove("q", added[0]!), true);
  assert.is(await jobs.prune("q", "done"), added.length - 1);
});

test("a result that was dropped to free memory gives JobDataDropped, and its id stays taken", async () => {
  await using world = await start({ maxStateBytes: 1024 * 1024 });
  const jobs = await world.connect();
  jobs.work("q", () => new Uint8Array(50_000));
  await jobs.add("q", new Uint8Array(5000), { id: "cancelled", delayMs: 1e9 });
  await jobs.cancel("q", "cancelled");
  for (let n = 0; !(await jobs.get("q", "0"))?.isDropped; n++)
    await jobs.result("q", (await jobs.add("q", 0, { id: `${n}` })).id);
  await rejection(jobs.result("q", "0"), "JobDataDropped");
  assert.match((await rejection(jobs.retry("q", "cancelled"), "JobDataDropped")).message, "to repeat all its work");
  assert.is((await jobs.add("q", 0, { id: "0" })).added, false);
});

test("bad input gets a typed error that names it, and changes nothing", async () => {
  await using world = await start();
  const jobs: Loose = await world.connect();
  const schedule = (spec) => () => jobs.schedule("s", { queue: "q", ...spec });
  for (const [call, code, text] of [
    [() => jobs.add("q", 1, { delay: 5 }), "InvalidOptions", '"delay"'],
    [() => jobs.add("q", 1, { delayMs: 5, at: new Date() }), "InvalidInput", "either delayMs or at"],
    [() => jobs.add("q", 1, { at: new Date("never") }), "InvalidInput", "at at"],
    [() => jobs.add("q", 1, { attempts: 0 }), "InvalidInput", "attempts"],
    [() => jobs.add("", 1), "InvalidInput", "queue"],
    [() => jobs.add("q", () => {}), "InvalidInput", "function"],
    [() => jobs.add("q", "x".repeat(11 * 2 ** 20)), "InvalidInput", "the limit is 10486784"],
    [async () => jobs.work("q", () => {}, { concurrency: 0 }), "InvalidOptions", "concurrency"],
    [async () => jobs.work("q"), "InvalidOptions", "handler"],
    [() => jobs.result("q", 7), "InvalidOptions", "id"],
    [schedule({}), "InvalidInput", "either cron or everyMs"],
    [schedule({ cron: "61 * * * *" }), "InvalidOptions", "61"],
    [schedule({ cron: "0 0 30 2 *" }), "InvalidOptions", "future date"],
    [schedule({ cron: "2040-01-01T00:00:00" }), "InvalidOptions", "cron"],
    [schedule({ cron: "* * * * *", timeZone: "Mars/Olympus" }), "InvalidOptions", "timeZone"],
    [schedule({ cron: "* * * * *", timezone: "UTC" }), "InvalidOptions", '"timezone"'],
  ] as const)
    assert.match((await rejection(call(), code)).message, text);
  assert.equal(await jobs.queues(), []);
  const { id } = await jobs.add("q", 1);
  await rejection(jobs.result("q", id, { timeoutMs: 1 }), "Timeout");
  assert.is(await jobs.result("q", id, { signal: AbortSignal.abort("why") }).catch((reason) => reason), "why");
});

test.run();
