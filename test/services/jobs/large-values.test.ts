// Values that travel in parts, through a client and its workers. large-law.test.ts generates their uses.
import * as assert from "uvu/assert";
import { connectCore } from "../../../src/kernel/client/core.ts";
import { systemEnvironment } from "../../../src/kernel/time/environment.ts";
import { watchJob } from "../../../src/services/jobs/client/watching.ts";
import { RESULT_NOT_STORED } from "../../../src/services/jobs/machine/limits.ts";
import { rejection } from "../../harness/rejection.ts";
import { test, until } from "../../harness/virtual-time.ts";
import { start } from "./cluster.ts";
import { DAY, fail, rule } from "./journal-support.ts";
import { gate, type Loose, Replica, stage } from "./support.ts";

const MIB = 2 ** 20;
const text = (letter: string, bytes = 300_000) => letter.repeat(bytes);
const TOO_LARGE = text("x", 10 * MIB + 2000);
const bytesOf = async (jobs, queue = "q") => (await jobs.queues()).find(({ name }) => name === queue).bytes;
const gaugeOf = async (cluster, name: string) =>
  (await cluster.status(cluster.ids[0])).gauges.find((gauge) => gauge.name === name).value;

rule("list gives the sizes of large values, and watch adds the result", async ({ app }) => {
  app.jobs.work("q", () => text("r", 100_000));
  await app.jobs.add("q", text("d"), { id: "j" });
  await app.drain();
  const shown = [...(await app.jobs.list("q")).jobs, ...(await Array.fromAsync(app.jobs.watch("q", "j")))];
  for (const { data, dataBytes, resultBytes, error } of shown)
    assert.equal([data, dataBytes, resultBytes, error], [undefined, 300_004, 100_004, undefined]);
  assert.ok(shown[0].result === undefined && shown[1].result === text("r", 100_000));
});

rule("watches that end together each get their result, as a Buffer if it was one", async ({ app }) => {
  const all = gate();
  app.jobs.work("q", ({ data }) => all.then(() => Buffer.alloc(6 * MIB, data)), { concurrency: 4 });
  const watches = [1, 2, 3, 4].map(async (n) => {
    const { id } = await app.jobs.add("q", n);
    const { result } = (await Array.fromAsync<Loose>(app.jobs.watch("q", id))).at(-1);
    return result?.equals(Buffer.alloc(6 * MIB, n));
  });
  await app.advance(1);
  all.open();
  assert.equal(await Promise.all(watches), [true, true, true, true]);
});

/** Watches a done job with a large result, and runs `meanwhile` before the first query of that name. */
async function watchedWith(query: string, meanwhile: (world: Loose) => Promise<unknown>) {
  await using world = await start();
  const { cluster } = world;
  const [jobs, stop] = [await world.connect(), new AbortController()];
  jobs.work("q", ({ data }) => text(data));
  await jobs.add("q", "a", { id: "j" });
  await jobs.result("q", "j");
  const core = await connectCore({
    cluster: cluster.urls,
    transport: cluster.transport,
    environment: systemEnvironment,
    machines: [],
  });
  let hasRun = false;
  const pull = async (...call: Parameters<typeof core.pull>) => {
    if (call[1] === query && !hasRun && (hasRun = true)) await meanwhile({ jobs, stop });
    return core.pull(...call);
  };
  const options = { signal: stop.signal };
  const updates = watchJob(
    { environment: core.environment, pull } as never,
    { queue: "q", id: "j" },
    options,
    (job) => job,
  );
  return await Array.fromAsync<Loose>(updates).finally(() => core.close());
}

for (const query of ["get", "part"]) {
  test(`a watch never gives the result of a job that takes the id before its ${query}`, async () => {
    const [{ state, result, isDropped }, ...more] = await watchedWith(query, async ({ jobs }) => {
      await jobs.remove("q", "j");
      await jobs.add("q", "b", { id: "j" });
      await jobs.result("q", "j");
    });
    assert.equal([state, result?.[0], isDropped, more], ["done", undefined, true, []]);
  });

  test(`a watch that is aborted before its ${query} ends without an update`, async () => {
    assert.equal(await watchedWith(query, async ({ stop }) => stop.abort()), []);
  });
}

rule("a large result outlasts a retention of none for a minute", async ({ app }) => {
  await app.jobs.configure("q", { retention: { done: { count: 0 } } });
  app.jobs.work("q", () => text("r", 9 * MIB));
  await app.jobs.add("q", 0, { id: "j" });
  await app.drain();
  assert.ok((await app.jobs.result("q", "j")) === text("r", 9 * MIB));
  const [{ result, resultBytes, error }] = await Array.fromAsync<Loose>(app.jobs.watch("q", "j"));
  assert.equal([result === text("r", 9 * MIB), Math.round(resultBytes / MIB), error], [true, 9, undefined]);
  await app.advance(70_000);
  await rejection(app.jobs.result("q", "j"), "JobNotFound");
});

rule("addMany, commits and a debounce take large values, and keep their order", async ({ app }) => {
  const seen: string[] = [];
  const key = "k";
  await Promise.all([
    app.jobs.add("q", text("a"), { key }),
    app.jobs.add("q", "b", { key }),
    app.jobs.addMany(
      "q",
      [text("c"), "d", text("e")].map((data) => ({ data, key })),
    ),
    app.commit({ jobs: [{ queue: "q", data: text("f"), key }], writes: [{ key: "written", value: "1" }] }),
    app.jobs.add("q", "g", { key, id: "g" }),
    app.jobs.add("q", text("x"), { key, id: "g" }),
    ...[text("x"), "x", text("h")].map((data) => app.jobs.add("q", data, { debounce: { id: "d", ms: 50 } })),
  ]);
  app.jobs.work("q", ({ data, commit }) => {
    seen.push(`${data[0]}${data.length > 1 ? "+" : ""}`);
    if (data === "g") return commit({ result: text("r"), jobs: [{ queue: "next", data: text("n"), id: "n" }] });
  });
  await app.advance(100);
  assert.is(seen.join(" "), "a+ b c+ d e+ f+ g h+");
  assert.ok((await app.jobs.result("q", "g")) === text("r"));
  assert.ok((await app.jobs.get("next", "n")).data === text("n"));
  assert.ok((await bytesOf(app.jobs)) < 6.1 * 340_000 + 20_000, "the duplicate and the replaced data are freed");
});

rule("a value past the limit is refused, and changes nothing", async ({ app }) => {
  await app.jobs.add("q", 0, { id: "j" });
  const before = await bytesOf(app.jobs);
  for (const call of [
    app.jobs.add("q", TOO_LARGE),
    app.jobs.addMany("q", [{ data: text("a") }, { data: TOO_LARGE }]),
    app.jobs.send("q", "j", "m", new Uint8Array(100 * MIB)),
    app.commit({ jobs: [{ queue: "q", data: TOO_LARGE }] }),
  ].map((call) => rejection(call, "InvalidInput")))
    assert.match((await call).message, "the limit is 10486784");
  await rejection(app.jobs.send("q", "other", "m", text("m")), "JobNotFound");
  assert.is(await bytesOf(app.jobs), before);
});

rule("unread messages of any size fit beside each other", async ({ app, run }) => {
  const sizes = [10_000, 10_000, 16_384, 100_000, 150, 200_000];
  await app.jobs.add("q", 0, { id: "j" });
  for (const [name, size] of sizes.entries()) await app.jobs.send("q", "j", `${name}`, text("m", size));
  const { result } = await run((job) =>
    Promise.all(sizes.map(async (_, name) => (await job.waitFor(`${name}`)).length)),
  );
  assert.equal(result, sizes);
});

rule("a job whose result cannot be stored fails with its steps, and is not undone", async ({ app, run, reports }) => {
  const effects: string[] = [];
  let result = TOO_LARGE;
  const job = await run(async (job) => {
    await job.step("charge", () => effects.push("charge"), { undo: () => effects.push("refund") });
    return result;
  });
  assert.equal([job.state, job.attempt, effects], ["failed", 1, ["charge"]]);
  assert.match(job.error, `not undone: "charge" (its undo was skipped); ${RESULT_NOT_STORED}the result has`);
  assert.equal(
    reports.map(({ error, isLastAttempt }) => [error.message.startsWith(RESULT_NOT_STORED), isLastAttempt]),
    [[true, true]],
  );
  result = "short";
  assert.is(await app.jobs.retryAll("q", "failed"), 1);
  assert.equal([await app.jobs.result("q", "j"), effects], ["short", ["charge"]]);
});

rule("a saga does not take such a child for one without an effect", async ({ app, run }) => {
  app.jobs.work("child", (job) => job.step("book", () => 1).then(() => Symbol()), { onError() {} });
  const { error } = await run((job) => job.child("trip", "child", 0, { undo() {} }), { attempts: 1 });
  assert.match(error, 'not undone: "trip" (in doubt)');
});

rule("a job that has committed stays done, whatever it returns", async ({ run }) => {
  const job = await run(async (job) => {
    await job.step("first", () => 1);
    await job.commit({ result: "committed" });
    return TOO_LARGE;
  });
  assert.equal([job.state, job.result, job.error], ["done", "committed", undefined]);
});

rule("an undo gets its step's large result and the job's large data", async ({ app, run }) => {
  const undone: boolean[] = [];
  await app.jobs.add("q", text("d"), { id: "j", attempts: 1 });
  await run(async (job) => {
    await job.step("s", () => text("s"), {
      undo: (result) => undone.push(result === text("s"), job.data === text("d")),
    });
    fail(new Error("boom"));
  });
  assert.equal(undone, [true, true]);
});

rule("a step's change at the top of large data is still noticed", async ({ app, run }) => {
  await app.jobs.add("q", { seen: [], rows: Array.from({ length: 50_000 }, (_, id) => ({ id })) }, { id: "j" });
  const { error } = await run(async (job) => {
    await job.step("note", () => app.kv.get("k").then(() => void job.data.seen.push(1)));
    await job.sleep("later", DAY / 2);
    await job.step("next", () => 1);
  });
  assert.match(error, "job.data.seen");
});

test("the quota admits a whole value or none of it", async () => {
  await using world = await start({ maxStateBytes: 8 * MIB });
  const jobs = await world.connect();
  assert.match((await rejection(jobs.add("q", text("d", 6 * MIB)), "QuotaExceeded")).message, "store it elsewhere");
  const clients = await Promise.all([1, 2, 3, 4].map(() => world.connect()));
  const outcomes = await Promise.allSettled(clients.map((client) => client.add("q", text("d", 2 * MIB))));
  assert.equal(outcomes.map((one: Loose) => one.reason?.code ?? "added").sort(), [
    "QuotaExceeded",
    "QuotaExceeded",
    "added",
    "added",
  ]);
  assert.ok((await gaugeOf(world.cluster, "state_bytes")) < 4.6 * MIB);
  await jobs.add("q", "a small job still fits");
});

test("a result waits for free quota, and one that can never fit fails its job at once", async () => {
  await using world = await start({ maxStateBytes: 8 * MIB });
  const jobs = await world.connect();
  const refused = gate();
  await jobs.add("other", text("d", 5 * MIB), { id: "blocker" });
  const handler = async (job) => (await job.step("s", () => text("s", job.data))).length;
  jobs.work("q", handler, { onError: (error: Loose) => error.code === "QuotaExceeded" && refused.open() });
  await jobs.add("q", 4 * MIB, { id: "waits" });
  await refused;
  await jobs.cancel("other", "blocker");
  assert.is(await jobs.result("q", "waits"), 4 * MIB);
  await jobs.add("q", 9 * MIB, { id: "never" });
  assert.match((await rejection(jobs.result("q", "never"), "JobFailed")).message, "too large for the cluster's whole");
});

test("the parts of a sender that gives up or dies are freed", async () => {
  await using world = await start();
  const [jobs, raw]: Loose[] = [await world.connect(), await world.cluster.connect()];
  const bytes = () => gaugeOf(world.cluster, "state_bytes");
  await raw.stage({ queue: "q", number: 1, bytes: 5 * MIB, use: "data" });
  await until("the value is charged", async () => (await bytes()) > 5 * MIB);
  await raw.close();
  await until("the value is freed", async () => (await bytes()) < MIB);
  const controller = new AbortController();
  const added = jobs.add("q", text("d", 10 * MIB), { signal: controller.signal }).catch((reason) => reason);
  await jobs.counts("other");
  controller.abort("stop");
  assert.is(await added, "stop");
  await until("the value is freed", async () => (await bytes()) < MIB);
  assert.equal(await jobs.queues(), []);
});

test("large values fit a small maxBodyBytes", async () => {
  await using world = await start({ maxBodyBytes: 16_384 });
  const jobs = await world.connect();
  await jobs.add("other", 0);
  jobs.work("q", async (job) => (await job.step("s", () => job.data)) + (await job.waitFor("m")));
  const { id } = await jobs.add("q", text("d", 50_000));
  await jobs.send("q", id, "m", text("m", 20_000));
  assert.ok((await jobs.result("q", id)) === text("d", 50_000) + text("m", 20_000));
});

const refusalOf = (run: () => unknown) => {
  try {
    run();
  } catch (error) {
    return (error as Loose).code;
  }
};

test("a command can use only a whole value of its own queue, and only once", () => {
  const replica = new Replica();
  const ref = { queue: "q", number: 1 };
  const half = replica.run("stage", { ...ref, bytes: 9000, use: "data" });
  replica.run("stagePart", { ...ref, index: 0, part: new Uint8Array(4096) });
  const parts = stage(replica, "q", 5000, "1.2");
  for (const call of [
    () => replica.run("stagePart", { ...ref, index: 0, part: new Uint8Array(4096) }),
    () => replica.run("stagePart", { ...ref, index: 1, part: new Uint8Array(10) }),
    () => replica.run("stagePart", { ...ref, index: 1, part: new Uint8Array(4096) }, "1.3"),
    () => replica.add("j", { parts: half }),
    () => replica.add("j", { parts: { ...parts, bytes: 1 } }),
    () => replica.add("j", { parts, data: 1 }),
    () => replica.add("j", { parts, queue: "other" }),
    () => replica.run("addMany", { queue: "q", jobs: [{ parts }, { parts }] }),
  ])
    assert.is(refusalOf(call), "BadParts", `${call}`);
  replica.add("j", { parts });
  assert.is(
    refusalOf(() => replica.add("again", { parts })),
    "BadParts",
  );
  replica.endSession("1.2");
  const read = (queue: string) => replica.ask("part", { queue, id: parts.id, index: 1 })?.length;
  assert.equal([read("q"), read("other")], [904, undefined]);
});

test("a worker of level 4 is never given a large value", () => {
  const replica = new Replica();
  const [old, current] = [4, 5].map((level) => ({ host: "h", level }));
  replica.add("large", { parts: stage(replica, "q", 5000) });
  replica.add("small");
  const [{ id, token }, ...others] = replica.work("1.1", 9, [], old).jobs;
  assert.equal([id, others, replica.ask("get", { queue: "q", id: "large" }).heldBy], ["small", [], "noWorker"]);
  replica.run("send", { queue: "q", id, name: "m", parts: stage(replica, "q", 5000) });
  const wait = { queue: "q", id, token, from: 0, records: [{ kind: "wait", name: "m" }] };
  assert.is(
    refusalOf(() => replica.run("journal", wait)),
    "Fenced",
  );
  assert.equal(replica.work("1.1", 9, [], old).jobs, []);
  assert.equal(
    replica.work("1.2", 9, [], current).jobs.map(({ id, attempt }) => `${id} ${attempt}`),
    ["large 1", "small 1"],
  );
});

test.run();
