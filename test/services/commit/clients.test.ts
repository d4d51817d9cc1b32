// `commit` through the handle, the HTTP API and the edge client, on a real node.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { open } from "../../../src/entry/app.ts";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { kv } from "../../../src/entry/kv.ts";
import { locks } from "../../../src/entry/locks.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { PATIENT_CLIENT } from "../../harness/patient.ts";
import { rejection } from "../../harness/rejection.ts";
import { Api } from "../../hosting/http/api.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { clientOf, loseAnswer } from "../edge/support.ts";
import { gate } from "../jobs/support.ts";

onPacedClock(test);
test.after.each(cleanUp);

const writes = [{ key: "k", value: "v" }];
const LASTING = { ttlMs: 600_000 };
const failing = [{ key: "k", version: 1 }];

async function started(options = {}, credential?: string) {
  const handles = [];
  // Before the node stops, or they would wait for it.
  afterwards(() => Promise.all(handles.map((handle) => handle.close())));
  const cluster = await Cluster.ready(["a"], { machines: [locks, kv, viewstampJobs], ...options });
  for (const _ of [1, 2]) handles.push(await open({ ...PATIENT_CLIENT, cluster: cluster.urls, credential }));
  const [app, other] = handles;
  const isFree = (name: string) => other.locks.request(name, { ifAvailable: true }, (lock) => lock !== null);
  return { cluster, app, other, isFree, api: new Api(cluster.urls[0]!, credential) };
}

test("a cached lock, a term and a closing handle pass on only after the writes behind a long prefix delete", async () => {
  const { app, other } = await started();
  const read = async (handle) => (await handle.kv.get("p/z"))?.value;
  const fill = () =>
    app.kv.transact({ writes: Array.from({ length: 1000 }, (_, n) => ({ key: `p/${n}`, value: "" })) });
  const write = (value: string) => Promise.all([app.kv.deletePrefix("p/"), app.kv.put({ key: "p/z", value })]);
  await app.kv.put({ key: "p/z", value: "old" });
  for (const [name, next] of Object.entries({ app, other })) {
    await fill();
    for (let use = 0; use < 20; use++) await app.locks.request(name, () => {});
    const lock = await app.locks.acquire(name);
    const [, , seen] = await Promise.all([write(name), lock.release(), next.locks.request(name, () => read(next))]);
    assert.is(seen, name);
  }

  await fill();
  for await (const term of app.locks.elect("leader")) {
    const seen = other.locks.request("leader", () => read(other));
    await Promise.all([write("term"), term.resign()]);
    assert.is(await seen, "term");
    break;
  }

  await fill();
  await app.locks.acquire("last");
  const seen = other.locks.request("last", () => read(other));
  await Promise.all([write("closed"), app.close()]);
  assert.is(await seen, "closed");
});

test("lock, write, add and unlock take two entries, and a watch sees one change", async () => {
  const { app, isFree } = await started();
  const watch = app.kv.watch({ prefix: "k" });
  await watch.next();
  const before = await app.kv.put({ key: "a", value: "" });
  const jobs = [{ queue: "q", data: Buffer.from("x"), at: new Date(1e12) }];
  const committed = await app.locks.request("l", (lock) =>
    app.commit({ holding: [lock], writes: [...writes, { key: "k2", value: "" }], jobs, release: true }),
  );
  assert.is((await app.kv.put({ key: "a", value: "" })).version, before.version + 3);
  assert.is((await watch.next()).value.changes.length, 2);
  assert.ok(Buffer.isBuffer((await app.jobs.get("q", committed.jobs[0].id)).data));
  assert.ok(await isFree("l"));
});

test("a failed check keeps the lock, and the cluster fences a holder that has not heard of a steal", async () => {
  const { app, isFree } = await started();
  const lock = await app.locks.acquire("l");
  assert.is((await app.commit({ holding: [lock], checks: failing, release: true })).done, false);
  assert.not(await isFree("l"));
  const stealing = app.locks.acquire("l", { steal: true });
  await new Promise(setImmediate);
  await rejection(app.commit({ holding: [lock], writes }), "Fenced");
  await stealing;
  assert.is(await app.kv.get("k"), undefined);
});

test("a cached lock commits, and releasing one shared use keeps the other", async () => {
  const { app, isFree } = await started();
  const cached = async (name: string, mode) => {
    for (;;) {
      const lock = await app.locks.acquire(name, { mode });
      if (lock.token > lock.claim.token) return lock;
      await lock.release();
    }
  };
  assert.ok((await app.commit({ holding: [await cached("l", "exclusive")], writes, release: true })).done);
  assert.ok(await isFree("l"));
  const [first, second] = [await cached("s", "shared"), await cached("s", "shared")];
  await app.commit({ holding: [first], release: true });
  await rejection(app.commit({ holding: [first] }), "Fenced");
  assert.not(await isFree("s"));
  await app.commit({ holding: [second], release: true });
  assert.ok(await isFree("s"));
});

test("release also ends another client's lock, and a lock whose commit was abandoned", async () => {
  const { app, other, isFree } = await started();
  await app.commit({ holding: [await other.locks.acquire("l")], release: true });
  assert.ok(await isFree("l"));
  const lock = await app.locks.acquire("l");
  const abort = new AbortController();
  const abandoned = app.commit({ holding: [lock], release: true }, { signal: abort.signal });
  abort.abort("enough");
  assert.is(await abandoned.catch(String), "enough");
  assert.throws(() => lock.assertHeld());
  await other.locks.acquire("l");
});

test("bad input and missing rights get typed errors, and change nothing", async () => {
  const secret = generateSecret();
  const { app, api } = await started(
    { secret },
    await issueCredential({ secret, subject: "s", rights: ["kv:write:k*"] }),
  );
  for (const bad of [
    { write: [] },
    { holding: [null] },
    { jobs: [7] },
    { jobs: [{ queue: "q", delay: 1 }] },
    { release: 1 },
  ]) {
    await rejection(app.commit({ writes, ...bad }), "InvalidOptions");
    assert.is(await api.outcome("POST /v1/commit", { body: { writes, ...bad } }), "400 InvalidInput");
  }
  assert.match((await rejection(app.commit({ writes: [...writes, ...writes] }), "InvalidInput")).message, "only once");
  const body = { writes, jobs: [{ queue: "q", data: 1 }] };
  await rejection(app.commit(body), "Forbidden");
  assert.is(await api.outcome("POST /v1/commit", { body }), "403 Forbidden");
  assert.is(await api.outcome("POST /v1/commit", { body: { writes, holding: ["0".repeat(32)] } }), "409 Fenced");
  assert.is(await app.kv.get("k"), undefined);
  assert.ok((await app.commit({ writes })).done);
});

test("a cluster without jobs refuses only commits with jobs", async () => {
  const { app, api } = await started({ machines: [kv] });
  const body = { writes, jobs: [{ queue: "q", data: 1 }] };
  await rejection(app.commit(body), "WrongMachine");
  assert.is(await api.outcome("POST /v1/commit", { body }), "501 WrongMachine");
  assert.ok((await app.commit({ writes })).done);
});

test("an edge commit whose answer is lost applies once, and ends its lease without a further request", async () => {
  const { cluster, app, isFree } = await started();
  const edge = clientOf(cluster, (request, index) => (index === 2 ? loseAnswer(request) : request.pass()));
  const { done } = await edge.locks.request("l", LASTING, async (lock) => {
    const commit = { holding: [lock], writes, jobs: [{ queue: "q", data: 1n, at: new Date(1e12) }], release: true };
    assert.is((await edge.commit({ ...commit, checks: failing })).done, false);
    return edge.commit(commit);
  });
  assert.ok(done && (await isFree("l")));
  assert.is((await app.jobs.counts("q")).waiting, 1);
  assert.not(edge.sent.some(({ method }) => method === "DELETE"));
  const preempted = edge.locks.request("l", LASTING, async (lock) => {
    await app.locks.acquire("l", { steal: true });
    await edge.commit({ holding: [lock], writes });
  });
  await rejection(preempted, "Fenced");
});

test("a renewal that crosses the holder's own releasing commit is no loss", async () => {
  const { cluster } = await started();
  const [committed, refused] = [gate(), gate()];
  const edge = clientOf(cluster, async (request) => {
    const response = await request.pass();
    if (response.status === 404) setTimeout(refused.open, 20);
    if (!request.url.endsWith("/commit")) return response;
    committed.open();
    return refused.then(() => response);
  });
  const { done } = await edge.locks.request("l", LASTING, (lock) => {
    committed.then(() => lock.renew()).catch(() => {});
    return edge.commit({ holding: [lock], release: true });
  });
  assert.ok(done);
});

test("the adds and commits of one handle keep the order of a key, whatever their mix", async () => {
  const { app } = await started();
  const random = new Random(1);
  const numbers = Array.from({ length: 300 }, (_, n) => n);
  const calls = [];
  for (const data of numbers) {
    const write = { key: `k/${data}`, value: "as given" };
    if (random.chance(0.8)) calls.push(app.jobs.add("q", data, { key: "k" }));
    else calls.push(app.commit({ writes: [write], jobs: [{ queue: "q", data, key: "k" }] }));
    write.value = "changed after the call";
    if (random.chance(0.05)) await new Promise(setImmediate);
  }
  await Promise.all(calls);
  assert.equal(
    (await app.jobs.list("q", { limit: 300 })).jobs.map(({ data }) => data),
    numbers,
  );
  const { entries } = await app.kv.list({ prefix: "k/" });
  assert.equal([...new Set(entries.map(({ value }) => value))], ["as given"]);
});

test("jobs enter each queue in the order of the calls, also behind a commit that waits for another queue", async () => {
  const { app } = await started();
  const random = new Random(1);
  const expected: Record<string, string[]> = { a: [], b: [], c: [] };
  const queues = Object.keys(expected);
  const jobOf = (queue: string, data = "") => {
    const id = `${expected[queue]!.length}`;
    expected[queue]!.push(id);
    return { id, data };
  };
  const add = (queue: string, large?: string) => {
    const { data, id } = jobOf(queue, large);
    return app.jobs.add(queue, data, { id });
  };
  const listOf = (queue: string) => [jobOf(queue, "x".repeat(100_000)), jobOf(queue, "x".repeat(100_000))];
  const calls = [];
  for (let n = 0; n < 150; n++) {
    const [queue, second] = [random.pick(queues), random.pick(queues)];
    if (random.chance(0.05)) calls.push(add(queue, "x".repeat(200_000)));
    else if (random.chance(0.06)) calls.push(app.jobs.addMany(queue, [...listOf(queue), ...listOf(queue)]));
    else if (random.chance(0.7)) calls.push(add(queue));
    else calls.push(app.commit({ jobs: [queue, second].map((queue) => ({ queue, ...jobOf(queue) })) }));
  }
  await Promise.all(calls);
  for (const queue of queues) {
    const ids: string[] = [];
    let after: string | undefined;
    do {
      const { jobs, next } = await app.jobs.list(queue, { after });
      ids.push(...jobs.map(({ id }) => id));
      after = next;
    } while (after !== undefined);
    assert.equal(ids, expected[queue]);
  }
});

test("a commit that is aborted while it waits for a large value holds up its other queue no longer", async () => {
  const { app } = await started();
  const ended: string[] = [];
  const abort = new AbortController();
  const large = app.jobs.add("a", "x".repeat(8_000_000)).then(() => ended.push("large"));
  const commit = app.commit({ jobs: ["a", "b"].map((queue) => ({ queue, data: 0 })) }, { signal: abort.signal });
  const small = app.jobs.add("b", 1).then(() => ended.push("small"));
  abort.abort();
  await Promise.all([large, small, commit.catch(({ name }) => ended.push(name))]);
  assert.equal(ended, ["AbortError", "small", "large"]);
});

test("close sends a write that waits behind a commit, in its order", async () => {
  const { app, other } = await started();
  const commit = app.commit({ writes, jobs: [{ queue: "q", data: "x".repeat(200_000) }] });
  const put = app.kv.put({ key: "k", value: "later" });
  await Promise.all([commit, put, app.close({ graceMs: 600_000 })]);
  assert.is((await other.kv.get("k")).value, "later");
});

test.run();
