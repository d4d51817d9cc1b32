// Law: a call that follows another library's habit, or that lacks an `await`, works, or its message shows the right
// call.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, connect, defineMachine, memoryStorage, startReplica } from "../../../mod.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { Redlock } from "../../../src/entry/redlock.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";

const WORKS = /^$/;
const AWAIT = /is an await missing\?/;
const work = async () => "done";
const later = (value) => Promise.resolve(value);
const notes = defineMachine({ name: "notes", version: 1, init: Object, commands: { add: command(v.any(), () => 1) } });

/** The call's warnings and its error. A warning comes once in a process, so no two calls here draw the same one. */
async function saidBy(call): Promise<string> {
  const [{ warn }, said] = [console, []];
  await using app = await openTest({ machines: [notes] });
  console.warn = (text) => said.push(text);
  try {
    await call(app);
  } catch (error) {
    said.push(error.message);
  } finally {
    console.warn = warn;
  }
  return said.join("\n");
}

const CALLS = {
  Redlock: [
    [({ locks }) => locks.acquire(["a", "b"]), "acquireAll(names)"],
    [({ locks }) => locks.acquire("a", 5000), "requestAll(names, { maxHoldMs }, callback)"],
    [({ locks }) => locks.acquireAll(["a"], 5000), "viewstamp/locks/redlock"],
    [({ locks }) => locks.requestAll(["a"], 5000, work), "requestAll(names, { maxHoldMs }, callback)"],
    [({ locks }) => locks.acquire("a", { retryCount: 0 }), "ifAvailable"],
    [({ locks }) => locks.request("a", { duration: 5000 }, work), "maxHoldMs"],
    [({ locks }) => new Redlock([locks]), "new Redlock(await connectLocks("],
    [
      async ({ locks }) => (await (await new Redlock(locks).acquire(["a", "b"], 600_000)).extend(600_000)).release(),
      WORKS,
    ],
    [({ locks }) => new Redlock(locks).using(["a"], 600_000, work), WORKS],
  ],
  "async-lock": [
    [({ locks }) => locks.acquire("a", work), "request(name, callback)"],
    [({ locks }) => locks.request("a", work), WORKS],
    [({ locks }) => locks.request("a", work, { timeout: 100 }), "as the last argument"],
    [({ locks }) => locks.requestAll(["a", "b"], work, { timeout: 100 }), "as the last argument"],
    [({ locks }) => locks.request("a", { timeout: 100 }, work), '"timeoutMs"'],
    [({ locks }) => locks.acquire("a", { maxOccupationTime: 100 }), "maxHoldMs"],
  ],
  "Workers KV": [
    [({ kv }) => kv.put("k", "v"), "kv.put({ key:"],
    [({ kv }) => kv.put("k", "v", { expirationTtl: 60 }), "ttlMs: 60_000"],
    [({ kv }) => kv.put({ key: "k", value: "v" }, { expirationTtl: 60 }), "ttlMs: 60_000"],
    [({ kv }) => kv.get("k"), WORKS],
    [({ kv }) => kv.get("k", "json"), "JSON.parse(entry.value)"],
    [({ kv }) => kv.get("k", { type: "json" }), "JSON.parse(entry.value)"],
    [({ kv }) => kv.get(["k", "l"]), "kv.getMany(keys)"],
    [({ kv }) => kv.delete("k"), WORKS],
    [({ kv }) => kv.list(), "kv.list({ prefix:"],
    [({ kv }) => kv.list({ prefix: "k", limit: 10 }), WORKS],
    [({ kv }) => kv.list({ prefix: "k", cursor: "l" }), "after, limit })"],
  ],
  "Deno KV": [
    [({ kv }) => kv.put({ key: ["users", 1], value: "v" }), 'key: "users/1"'],
    [({ kv }) => kv.put({ key: "k", value: { name: "Ann" } }), "JSON.stringify("],
    [({ kv }) => kv.put({ key: "k", value: "v", expireIn: 1000 }), "ttlMs: 60_000"],
    [({ kv }) => kv.get(["users", 1]), 'kv.get("users/1")'],
    [({ kv }) => kv.get("k", { consistency: "eventual" }), '"local"'],
    [({ kv }) => kv.getMany([["users", 1]]), 'kv.getMany(["users/1"'],
    [({ kv }) => kv.delete(["users", 1]), 'kv.delete("users/1")'],
    [({ kv }) => kv.list({ prefix: ["users"] }, { limit: 10 }), 'prefix: "users/", after, limit'],
    [({ kv }) => kv.watch([["users", 1]]), "kv.watch({ prefix:"],
    [({ kv }) => kv.transact({ checks: [{ key: "k", versionstamp: null }] }), "version: entry?.version ?? 0"],
    [({ kv }) => kv.increment({ key: "k", by: 1n }), "by: 1 })"],
  ],
  BullMQ: [
    [({ jobs }) => jobs.add("mail", { to: "ann" }, { attempts: 3 }), WORKS],
    [({ jobs }) => jobs.add("mail", "welcome", { to: "ann" }), "jobs.add(queue, data, {"],
    [({ jobs }) => jobs.add({ to: "ann" }), "jobs.add(queue, data, {"],
    [({ jobs }) => jobs.add("mail", {}, { delay: 5000 }), '"delayMs"? For example'],
    [({ jobs }) => jobs.add("mail", {}, { jobId: "ann" }), "{ id, delayMs"],
    [({ jobs }) => jobs.add("mail", {}, { backoff: { type: "exponential", delay: 1000 } }), '"backoffMs"'],
    [({ jobs }) => jobs.add("mail", {}, { removeOnComplete: true }), "jobs.configure(queue, { retention })"],
    [({ jobs }) => jobs.add("mail", {}, { repeat: { pattern: "0 * * * *" } }), "jobs.schedule(name, { queue, cron"],
    [({ jobs }) => jobs.addMany("mail", [{ name: "welcome", data: {}, opts: {} }]), "jobs.addMany(queue, [{ data"],
    [({ jobs }) => jobs.addMany([{ name: "welcome", data: {} }]), "jobs.addMany(queue, [{ data"],
    [({ jobs }) => jobs.work("mail", work, { concurrency: 5 }), WORKS],
    [({ jobs }) => jobs.work("mail", work, { limiter: { max: 1, duration: 1000 } }), "{ rate: { limit, perMs } }"],
    [({ jobs }) => jobs.work("mail", "./processor.js"), "jobs.work(queue, async (job) =>"],
    [({ jobs }) => jobs.schedule("hourly", { pattern: "0 * * * *", tz: "UTC" }), "{ queue, cron, timeZone }"],
    [({ jobs }) => jobs.get("42"), "jobs.get(queue, id)"],
    [({ jobs }) => jobs.list("mail", { state: "active" }), '"running"'],
  ],
  "no await": [
    [({ locks }) => locks.acquire(later("a")), AWAIT],
    [({ locks }) => locks.acquire("a", later({ ifAvailable: true })), AWAIT],
    [({ locks }) => locks.acquireAll(later(["a"])), AWAIT],
    [({ locks }) => locks.request("a", work()), "pass the function itself"],
    [({ locks }) => locks.runOnce(later("a"), { ttlMs: 1000 }, work), AWAIT],
    [({ locks }) => locks.semaphore("a", later(2)), AWAIT],
    [({ locks }) => new Redlock(later(locks)), "new Redlock(await connectLocks("],
    [({ kv }) => kv.get(later("k")), AWAIT],
    [({ kv }) => kv.get("k", later({ timeoutMs: 1000 })), AWAIT],
    [({ kv }) => kv.getMany([later("k")]), AWAIT],
    [({ kv }) => kv.put(later({ key: "k", value: "v" })), AWAIT],
    [({ kv }) => kv.put({ key: later("k"), value: "v" }), AWAIT],
    [({ kv }) => kv.put({ key: "k", value: later("v") }), AWAIT],
    [({ kv }) => kv.put({ key: "k", value: "v", fence: later(1n) }), AWAIT],
    [({ kv }) => kv.compareAndSet({ key: "k", version: later({ version: 1 }).version }), "(await kv.get(key))"],
    [({ kv }) => kv.transact(later({ writes: [] })), AWAIT],
    [({ kv }) => kv.transact({ writes: [{ key: "k", value: later("v") }] }), AWAIT],
    [({ kv }) => kv.watch(later({ prefix: "k" })), AWAIT],
    [({ jobs }) => jobs.add(later("mail"), {}), AWAIT],
    [({ jobs }) => jobs.add("mail", later({})), AWAIT],
    [({ jobs }) => jobs.add("mail", { user: later("ann") }), AWAIT],
    [({ jobs }) => jobs.add("mail", {}, later({ delayMs: 1000 })), AWAIT],
    [({ jobs }) => jobs.add("mail", {}, { id: later("ann") }), AWAIT],
    [({ jobs }) => jobs.addMany("mail", later([])), AWAIT],
    [({ jobs }) => jobs.addMany("mail", [later({ data: {} })]), AWAIT],
    [({ jobs }) => jobs.configure("mail", later({ concurrency: 1 })), AWAIT],
    [({ jobs }) => jobs.result("mail", later({ id: "1" }).id), "const { id } = await jobs.add("],
    [({ jobs }) => jobs.cancel("mail", later({ id: "1" })), AWAIT],
    [(app) => app.commit(later({ writes: [] })), AWAIT],
    [(app) => app.commit({ holding: [later({})] }), AWAIT],
    [(app) => app.commit({ writes: [{ key: "k", value: later("v") }] }), AWAIT],
    [({ machines }) => machines.notes.add({ text: later("hello") }), AWAIT],
  ],
};

for (const [habit, calls] of Object.entries(CALLS))
  for (const [call, expected] of calls)
    test(`${habit}: ${call}`, async () => assert.match(await saidBy(call), expected));

test("the edge client shows the right call of kv too", async () => {
  const { kv } = edgeClient({ cluster: "http://127.0.0.1:1", fetch: assert.unreachable });
  assert.match(await saidBy(() => kv.put("k", "v")), "kv.put({ key:");
  assert.match(await saidBy(() => kv.get("k", "json")), "JSON.parse(entry.value)");
});

test("a value out of range, and a user's machine that is named kv, get no example", async () => {
  assert.match(await saidBy(({ kv }) => kv.put({ key: "k", value: "v", ttlMs: 0 })), /received 0$/);
  const machine = defineMachine({
    name: "kv",
    version: 1,
    init: Object,
    commands: { put: command(v.number(), () => 1) },
  });
  await using node = await startReplica({ id: "a", cluster: "a=ws://127.0.0.1:0", machine, storage: memoryStorage() });
  await using client = await connect({ cluster: node.url, machine, ...PATIENT_CLIENT });
  assert.match(await saidBy(() => client.put("k")), /received "k"$/);
});

test("a promise in place of options is refused, and the call does nothing", async () => {
  await using app = await openTest();
  const codeOf = (call) => call.then(assert.unreachable, ({ code }) => code);
  assert.is(await codeOf(app.jobs.add("mail", {}, later({ delayMs: 1000 }) as never)), "InvalidOptions");
  assert.is(await codeOf(app.locks.request("a", later({}) as never, assert.unreachable)), "InvalidOptions");
  assert.is((await app.jobs.counts("mail")).waiting, 0);
});

test("the search for a promise calls no getter, and ends in a cycle", async () => {
  const key = Object.defineProperty({}, "id", { get: assert.unreachable });
  key.self = [key];
  assert.match(await saidBy(({ kv }) => kv.get(key)), "received Object. For example");
});

test.run();
