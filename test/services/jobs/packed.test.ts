// The law of packing: while there is free quota, every call has the answer that it has in version 2.

import { deepStrictEqual } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { decodeValue, encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { act, listings } from "./generated-calls.ts";
import { seedsOf } from "./runs.ts";
import { done, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

/** These report the version, or came with version 3. */
const NEW_FIELDS = ["version", "bytes", "timeline", "timelineOmitted", "openWaits", "unread", "dueWait", "holdsKey"];

function comparable(value) {
  if (Array.isArray(value)) return value.map(comparable);
  if (typeof value !== "object" || value === null) return value;
  return Object.entries(value).flatMap(([name, field]) => (NEW_FIELDS.includes(name) ? [] : [name, comparable(field)]));
}

/** Version 2 has no outcomes of deleted jobs. recent.test.ts checks those. */
function replyOf(replica, seed) {
  const reply = act(replica, seed, { drops: false });
  replica.state.recentOutcomes.shrinkTo(0);
  return reply;
}

test("version 3 answers generated calls as version 2 does, and counts no more memory", () => {
  for (const run of seedsOf(1, 4)) {
    const [old, packed] = [new Replica(jobsVersion(2)), new Replica(jobsVersion(3))];
    for (let seed = 1000 * run; seed < 1000 * run + 400; seed++) {
      const [expected, actual] = [old, packed].map((replica) => ({
        reply: replyOf(replica, seed),
        notices: replica.notices.splice(0),
        deadline: replica.deadline,
        shown: seed % 80 === 79 && [replica.ask("queues"), listings(replica)],
      }));
      deepStrictEqual({ seed, ...comparable(actual) }, { seed, ...comparable(expected) });
      assert.ok(packed.state.bytes <= old.state.bytes, `step ${seed}`);
    }
  }
});

test("a queue with only large jobs and no worker is restored", () => {
  const replica = new Replica();
  const data = "x".repeat(20_000);
  replica.add("large", { data });
  assert.is(replica.restored().work("1.1", 1).jobs[0].data, data);
});

for (const machine of [jobsVersion(2), viewstampJobs]) {
  test(`a snapshot of version ${machine.version} keeps its moment while the jobs are worked off and replaced`, () => {
    const replica = new Replica(machine);
    const add = (count, letter) =>
      replica.run("addMany", {
        queue: "q",
        jobs: Array.from({ length: count }, (_, n) => ({
          data: letter.repeat(n % 50 ? 4000 : 20_000),
          priority: n % 7,
        })),
      });
    replica.run("configure", { queue: "q", retention: { done: { count: 3 } } });
    add(600, "a");
    let { jobs } = replica.work("1.1", 20);
    const expected = replica.snapshot();
    const slices = [];
    for (const slice of machine.snapshot(replica.state)) {
      slices.push(decodeValue(encodeValue(slice)));
      ({ jobs } = replica.work("1.1", 20, jobs.map(done)));
      add(10, "b");
    }
    deepStrictEqual(slices, expected);
  });
}

test("a backlog that comes due during a snapshot is held once, and is still delayed in the snapshot", () => {
  const replica = new Replica();
  for (let n = 0; n < 500; n++) replica.add(`${n}`, { data: "x".repeat(2000), delayMs: 1 + ((n * 37) % 100) });
  const [expected, allocated] = [replica.snapshot(), replica.state.records.allocatedBytes];
  const open = replica.machine.snapshot(replica.state);
  const first = open.next().value;
  replica.advance(100);
  assert.is(replica.state.records.allocatedBytes, allocated);
  deepStrictEqual(encodeValue([first, ...open]), encodeValue(expected));
  assert.is(replica.restored().ask("counts", "q").waiting, 500);
});

test("workers cannot unpack the whole backlog of a full state, and other queues still run", () => {
  const replica = new Replica();
  for (const queue of "qqqqqr") replica.run("addMany", { queue, jobs: Array(1000).fill({}) });
  const runningWith = (reserveBytes: number) => {
    replica.state.shortage = { freeBytes: 0, reserveBytes, shareBytes: 5e5, maxBegunBytes: 1e6 };
    for (let worker = 1; worker <= 6; worker++) replica.work("1.1", 1024, [], { worker });
    return replica.ask("counts", "q").running;
  };
  assert.is(runningWith(1_200_000), 1000, "they fit into the reserve");
  assert.is(runningWith(1e8), 4096);
  assert.is(replica.work("1.2", 1024, [], { queue: "r" }).jobs.length, 1);
});

test("at the limit on running jobs, other queues and begun jobs still start, and an end wakes the other queues", () => {
  const replica = new Replica();
  replica.add("begun");
  const [{ id, token }] = replica.work("1.1", 1, [], { host: "h" }).jobs;
  replica.run("step", { queue: "q", id, token, name: "a", value: 1 });
  replica.work("1.1", 0, [{ id, token, ok: false, next: { type: "retry", ms: 60_000 } }], { host: "h" });
  for (const queue of "qr") replica.run("addMany", { queue, jobs: Array(100).fill({}) });
  replica.state.maxRunningBytes = 48_000;
  const first = replica.work("1.1", 100, [], { host: "h" }).jobs;
  assert.is(first.length, 40);
  assert.is(replica.work("1.2", 100, [], { queue: "r" }).jobs.length, 3);
  assert.is(replica.ask("list", { queue: "r", state: "waiting" }).jobs[0].heldBy, "memory");
  replica.run("reschedule", { queue: "q", id, delayMs: 0 });
  assert.equal(
    replica.work("1.1", 100, [], { host: "h" }).jobs.map((job) => job.id),
    ["begun"],
  );
  replica.work("1.1", 0, first.map(done), { host: "h" });
  assert.is(replica.state.queues.get("r").workers.woken.size, 1);
});

test("a parent whose first child lacks quota keeps no more than it has paid for", () => {
  const replica = new Replica();
  replica.add("parent");
  const paid = replica.state.backlogBytes;
  const [{ id, token }] = replica.work("1.1", 1, [], { host: "h", level: 4 }).jobs;
  const next = { type: "suspend", seen: 0, awaits: "an answer", isUnsure: false, lacksRoom: true };
  replica.work("1.1", 0, [{ id, token, ok: false, next }], { host: "h", level: 4 });
  assert.is(replica.ask("counts", "q").delayed, 1);
  assert.is(replica.state.backlogBytes, paid);
});

test("a burst that fills a queue is worked off, although its sleepers take more than the free quota", () => {
  const replica = new Replica();
  for (let n = 0; n < 20; n++) replica.add(`sleeper ${n}`);
  for (const { id, token } of replica.work("1.1", 20, [], { host: "h" }).jobs) {
    replica.run("step", { queue: "q", id, token, name: "fetch", value: "x".repeat(5000) });
    const next = { type: "sleep", name: "week", ms: 7 * 86_400_000 };
    replica.work("1.1", 0, [{ id, token, ok: false, next }], { host: "h" });
  }
  for (let n = 0; n < 20; n++) replica.add(`plain ${n}`, { data: "x".repeat(5000) });
  const workOffWith = (freeBytes) => {
    replica.state.shortage = { freeBytes, reserveBytes: 20_000, shareBytes: 20_000, maxBegunBytes: 200_000 };
    let jobs = [];
    do jobs = replica.work("1.1", 10, jobs.map(done), { host: "h" }).jobs;
    while (jobs.length > 0);
    const counts = replica.ask("counts", "q");
    return [counts.delayed, counts.done];
  };
  assert.equal(workOffWith(replica.state.backlogBytes / 6), [20, 0], "the quota of other queues stays free");
  assert.equal(workOffWith(replica.state.backlogBytes / 3), [20, 20]);
});

test("a finished job that has given way keeps its caller's id in a small record", () => {
  const replica = new Replica();
  const id = "0b8f6d1e-52c4-4a7b-9d3e-6f1a2c7e8b90";
  replica.add(id, { data: "x".repeat(100), group: "tenant", priority: 1 });
  replica.work("1.1", 0, replica.work("1.1", 1).jobs.map(done));
  const { account } = replica.machine.snapshot;
  const promised = account.figures(replica.state).idBytes;
  replica.drop(0);
  assert.ok(account.figures(replica.state).idBytes <= promised);
  assert.ok(promised < 200);
  assert.is(replica.stateOf(id), "done");
  assert.not(replica.restored().add(id).added);
});

test.run();
