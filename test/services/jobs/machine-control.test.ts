// What version 2 of the jobs machine adds: limits, order, lost attempts, steps, and freeing memory.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { APART_MS, FIRE_TIMEOUT_MS, WAKE_TIMEOUT_MS } from "../../../src/services/jobs/machine/limits.ts";
import { drop } from "../../../src/services/jobs/machine/quota/dropping.ts";
import { done, failed, ids, type Loose, Replica } from "./support.ts";

const [A, B, C] = ["1.1", "1.2", "1.3"];
const queue = "q";
const refusedWith = (code) => (error) => error.code === code;
const later = (job, next) => ({ ...failed(job), next });

let replica: Replica;
const work = (session, take, outcomes: unknown[] = []) => replica.work(session, take, outcomes, { host: "web-1" });
const get = (id) => replica.ask("get", { queue, id });
const configure = (limits) => replica.run("configure", { queue, ...limits });
const addMany = (count, options = {}) => replica.run("addMany", { queue, jobs: Array(count).fill(options) });

test.before.each(() => {
  replica = new Replica();
});

test("a higher priority starts first, but not before an earlier job of its key", () => {
  replica.add("low", { priority: -1, key: "k" });
  replica.add("plain");
  replica.add("behind", { priority: 9, key: "k" });
  replica.add("high", { priority: 1, group: "g", timeLimitMs: 5 });
  assert.equal(ids(work(A, 9)), ["high", "plain", "low"]);
});

test("groups take turns, and a group at its limit holds up no other", () => {
  for (const id of ["a1", "a2", "a3", "a4", "b1", "b2", "c1"]) replica.add(id, { group: id[0] });
  configure({ groupConcurrency: 2 });
  const { jobs, isIdle } = work(A, 9);
  assert.equal([ids({ jobs }), isIdle], [["a1", "b1", "c1", "a2", "b2"], true]);
  assert.equal(ids(work(A, 9, [done(jobs[0])])), ["a3"]);
  configure({ groupConcurrency: null });
  assert.equal([replica.woken(), ids(work(A, 9))], [[A], ["a4"]]);
});

test("a cancelled job counts towards the concurrency until its handler ends, and old workers obey it", () => {
  configure({ concurrency: 2 });
  addMany(5);
  const { jobs } = replica.work(A, 9);
  replica.run("cancel", { queue, id: jobs[0].id });
  assert.equal([jobs.length, ids(work(B, 9))], [2, []]);
  replica.work(A, 0, [done(jobs[0])]);
  assert.equal([replica.woken(), work(B, 9).jobs.length], [[A, B], 1]);
});

test("the rate holds in every window, and a throttled queue has one timer", () => {
  configure({ rate: { limit: 3, perMs: 1000 } });
  addMany(9);
  work(A, 1);
  replica.advance(900);
  assert.is(work(A, 9).jobs.length, 2);
  assert.equal([replica.woken(), replica.deadline], [[], replica.date + 100]);
  replica.advance(100);
  configure({ rate: { limit: 3, perMs: 1000 } });
  assert.equal([replica.woken(), work(A, 9).jobs.length, replica.deadline], [[A], 1, replica.date + 900]);
});

test("a paused queue wakes no worker and sets no timer", () => {
  assert.equal([replica.run("pause", queue), replica.run("pause", queue)], [true, false]);
  replica.add("a");
  assert.is(work(A, 1).isIdle, true);
  replica.add("b");
  assert.equal([replica.woken(), replica.deadline], [[], undefined]);
  replica.run("resume", queue);
  assert.equal([replica.woken(), ids(work(A, 1))], [[A], ["a"]]);
});

test("a batch that exceeds maxWaiting adds nothing, and a known id is no new job", () => {
  configure({ maxWaiting: 3 });
  replica.add("a");
  assert.throws(() => addMany(3), refusedWith("QueueFull"));
  assert.is(new Set(ids({ jobs: addMany(2) })).size, 2);
  assert.is(replica.add("a").added, false);
});

test("a queue's retention replaces the default", () => {
  configure({ retention: { done: { count: 2, ms: 50 } } });
  addMany(5);
  work(A, 0, work(A, 9).jobs.map(done));
  assert.is(replica.ask("counts", queue).done, 2);
  replica.advance(50);
  assert.is(replica.ask("counts", queue).done, 0);
});

test("a debounce postpones up to its cap, and keeps one successor behind the running job", () => {
  const add = (data) => replica.run("add", { queue, data, debounce: { id: "d", ms: 100, maxMs: 150 } });
  const { id } = add(1);
  replica.advance(99);
  assert.equal(add(2), { id, added: false });
  replica.advance(50);
  assert.is(replica.stateOf(id), "delayed");
  replica.advance(1);
  const [running] = work(A, 9).jobs;
  assert.equal([running.data, add(3).added, add(4).added], [2, true, false]);
  replica.advance(1000);
  assert.equal(ids(work(A, 9)), []);
  assert.is(work(A, 9, [done(running)]).jobs[0].data, 4);
});

test("a job that crashes its process fails alone", () => {
  for (const neighbours of [7, 200]) {
    replica = new Replica();
    replica.add("poison");
    addMany(neighbours);
    for (let jobs: Loose[] = []; (jobs = work(A, 1000, jobs.map(done)).jobs).length > 0;)
      if (ids({ jobs }).includes("poison")) replica.endSession(A);
    assert.equal([replica.ask("counts", queue).done, replica.stateOf("poison")], [neighbours, "failed"]);
  }
});

test("a retry that never ends holds up the jobs that were lost with it only for a while", () => {
  for (const id of ["parent", "child"]) replica.add(id, { attempts: 9 });
  work(A, 9);
  replica.endSession(A);
  // After the second loss the parent stays alone for twice as long as it had run.
  for (const apartMs of [APART_MS, 2 * APART_MS]) {
    assert.equal(ids(work(A, 9)), ["parent"]);
    replica = replica.restored();
    replica.advance(apartMs - 1);
    assert.equal(replica.woken(), []);
    replica.advance(1);
    assert.equal([replica.woken(), ids(work(A, 9))], [[A], ["child"]]);
    replica.endSession(A);
  }
});

test("a job is never started more often than its attempts allow, even if a neighbour crashed", () => {
  replica.add("poison");
  replica.add("at most once", { attempts: 1 });
  work(A, 9);
  replica.endSession(A);
  assert.equal([get("at most once").state, get("at most once").error], ["failed", "the worker's session expired"]);
});

test("an orderly close uses no attempt and keeps the job's place, except for an old worker", () => {
  for (const id of ["a", "b"]) replica.add(id, { key: "k", attempts: 1 });
  work(A, 0, [later(work(A, 9).jobs[0], { type: "handBack" })]);
  assert.equal(ids(work(A, 9)), ["a"]);
  replica.endSession(A, false);
  assert.is(replica.work(B, 9).jobs[0].attempt, 1);
  replica.endSession(B, false);
  assert.is(replica.stateOf("a"), "failed");
});

test("a burst is shared among the idle workers", () => {
  for (const session of [A, B, C]) work(session, 50);
  addMany(30);
  assert.equal(
    replica.woken().map((session) => work(session, 50).jobs.length),
    [10, 10, 10],
  );
});

test("an old worker gets no job with a time limit or a message", () => {
  replica.add("limited", { timeLimitMs: 5 });
  replica.add("messaged");
  replica.run("send", { queue, id: "messaged", name: "m" });
  replica.add("plain");
  const reply = replica.work(A, 9);
  assert.equal([ids(reply), reply.isIdle, replica.ask("queue", queue).needNewerWorker], [["plain"], true, 2]);
  assert.equal(ids(work(A, 9)), ["limited", "messaged"]);
});

test("the last three failures are kept, a later retry is free, and a permanent one is final", () => {
  replica.add("a", { attempts: 9, backoffMs: 0 });
  for (const next of [undefined, undefined, { type: "retry", ms: 1 }, undefined, { type: "fail" }]) {
    replica.advance(1);
    work(A, 0, [{ ...later(work(A, 1).jobs[0], next), detail: "at send" }]);
  }
  const dates = { 2: replica.date - 3, 3: replica.date - 1, 4: replica.date };
  const failure = (attempt) => ({ attempt, at: dates[attempt], error: "boom", detail: "at send", host: "web-1" });
  assert.equal([get("a").state, get("a").failures], ["failed", [2, 3, 4].map(failure)]);
});

test("a slot goes to one worker, and to the others if that one is silent", () => {
  replica.run("schedule", { name: "s", queue, everyMs: 60_000 });
  for (const session of [A, B, C]) work(session, 1);
  replica.advance(60_000);
  assert.equal(replica.woken(), [A]);
  replica.advance(WAKE_TIMEOUT_MS);
  assert.equal([replica.woken().sort(), work(B, 1).due.length, work(C, 1).due.length], [[A, B, C], 1, 0]);
  replica.advance(FIRE_TIMEOUT_MS);
  assert.equal([replica.woken().sort(), work(C, 1).due.length], [[A, B, C], 1]);
});

test("a schedule that skips overlaps adds nothing while its job is unfinished", () => {
  const ref = { name: "s", queue };
  const slot = () => {
    replica.advance(100);
    replica.run("fire", { ...ref, revision: work(A, 0).due[0].revision, slots: [] });
    return replica.ask("counts", queue).waiting;
  };
  replica.run("schedule", { ...ref, everyMs: 100, overlap: "skip" });
  assert.equal([replica.run("runSchedule", ref).added, replica.run("runSchedule", ref).added], [true, false]);
  const { jobs } = work(A, 9);
  assert.is(slot(), 0);
  work(A, 0, jobs.map(done));
  assert.equal([slot(), slot()], [1, 1]);
});

test("a step is recorded once, and only by the attempt that runs", () => {
  replica.add("a");
  const step = ({ id, token }, session, name, value?) =>
    replica.run("step", { queue, id, token, name, value }, session);
  const [first] = work(A, 1).jobs;
  step(first, A, "pay", 7);
  assert.throws(() => step(first, B, "other"), refusedWith("Fenced"));
  work(A, 0, [later(first, { type: "sleep", name: "nap", ms: 50 })]);
  replica.advance(50);
  const [second] = work(A, 1).jobs;
  assert.equal([second.attempt, second.steps], [1, [{ name: "pay", value: 7 }, { name: "nap" }]]);
  assert.throws(() => step(first, A, "other"), refusedWith("Fenced"));
  assert.throws(() => step(second, A, "pay", 8), refusedWith("StepRecorded"));
  assert.throws(() => step(second, A, "large", "x".repeat(66_000)), refusedWith("TooManySteps"));
});

test("a message arrives whether it is sent before or during the wait, and not after its timeout", () => {
  replica.add("a");
  const send = (name) => replica.run("send", { queue, id: "a", name, value: 1 });
  const wait = (name, ms?) => work(A, 0, [later(work(A, 1).jobs[0], { type: "wait", name, ms })]);
  assert.equal([send("early"), send("early")], [true, false]);
  wait("early");
  wait("during");
  assert.equal([get("a").awaits, replica.deadline, send("during")], ["during", undefined, true]);
  wait("late", 50);
  replica.advance(50);
  assert.is(send("late"), false);
  assert.equal(work(A, 1).jobs[0].steps, [{ name: "early", value: 1 }, { name: "during", value: 1 }, { name: "late" }]);
});

test("to free memory, the oldest done job gives up its data first, a failed one never, and given ids stay", () => {
  const data = "x".repeat(5000);
  for (const id of ["failed", "old", "new", undefined, "live"]) replica.run("add", { queue, id, data, attempts: 1 });
  const [first, ...others] = work(A, 4).jobs;
  work(A, 0, [failed(first), ...others.map(done)]);
  const kept = () =>
    replica
      .ask("list", { queue })
      .jobs.map((job) => (job.isDropped ? `(${job.id})` : job.id))
      .join(" ");
  const seen: string[] = [];
  while (replica.state.droppableBytes > 0) {
    drop(replica.state, replica.state.droppableBytes - 1);
    seen.push(kept());
  }
  assert.equal(seen, [
    "live failed (old) new @4",
    "live failed (old) (new) @4",
    "live failed (old) (new) (@4)",
    "live failed (old) (new)",
    "live failed (old) (new)",
  ]);
  assert.is(replica.add("old").added, false);
  assert.is(replica.run("follow", { queue, ids: ["old"] })[0].isDropped, true);
  replica.run("cancel", { queue, id: "live" });
  drop(replica.state, 0);
  assert.throws(() => replica.run("retry", { queue, id: "live" }), refusedWith("DataDropped"));
  assert.is(replica.run("retryAll", { queue, state: "cancelled" }), 0);
  assert.is(replica.run("retryAll", { queue, state: "failed" }), 1);
});

test("a search pages through the matching jobs, newest first", () => {
  const all = Array.from({ length: 1500 }, (_, n) => replica.add(`${n}`).id);
  const found: string[] = [];
  for (let page = { next: undefined }; found.length === 0 || page.next !== undefined;)
    found.push(
      ...ids((page = replica.ask("list", { queue, search: "7", newestFirst: true, limit: 9, after: page.next }))),
    );
  assert.equal(found, all.filter((id) => id.includes("7")).reverse());
});

test.run();
