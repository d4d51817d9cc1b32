// The jobs machine: attempts, keys, waking, and retention.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { RETAINED_JOBS, RETAINED_MS, WAKE_TIMEOUT_MS } from "../../../src/services/jobs/machine/limits.ts";
import { done, failed, ids, type Loose, Replica } from "./support.ts";

const [A, B, C] = ["1.1", "1.2", "1.3"];
const job = (id) => ({ queue: "q", id });
const refusedWith = (code) => (error) => error.code === code;

test("an id is added once, and jobs are taken in the order in which they became due", () => {
  const replica = new Replica();
  assert.equal(replica.add("later", { delayMs: 50 }), { id: "later", added: true });
  replica.add("first", { data: 1 });
  assert.equal(replica.add("first", { data: 2 }), { id: "first", added: false });
  replica.add("past", { at: 1000 });
  replica.add("dated", { at: replica.date + 51 });
  const { jobs } = replica.work(A, 10);
  assert.equal(ids({ jobs }), ["first", "past"]);
  assert.is(jobs[0].data, 1);
  replica.advance(50);
  assert.equal(ids(replica.work(A, 10)), ["later"]);
  replica.advance(1);
  assert.equal(ids(replica.work(A, 10)), ["dated"]);
});

test("the backoff doubles, and the job fails with its last error", () => {
  const replica = new Replica();
  replica.add("a", { backoffMs: 100 });
  for (const [attempt, backoffMs] of [100, 200].entries()) {
    const [taken] = replica.work(A, 1).jobs;
    assert.is(taken.attempt, attempt + 1);
    replica.work(A, 0, [failed(taken)]);
    replica.advance(backoffMs - 1);
    assert.is(replica.stateOf("a"), "delayed");
    replica.advance(1);
  }
  replica.work(A, 0, [failed(replica.work(A, 1).jobs[0], "last")]);
  const { state, error, attempt } = replica.ask("get", job("a"));
  assert.equal([state, error, attempt], ["failed", "last", 3]);
});

test("a stalled job's old worker cannot record an outcome, and its token is lower", () => {
  const replica = new Replica();
  replica.add("a");
  const [old] = replica.work(A, 1).jobs;
  assert.equal(ids(replica.work(B, 1)), []);
  assert.equal(replica.work(B, 0, [done(old)]).stale, [old.token], "the token alone is not enough");
  replica.endSession(A);
  const [next] = replica.work(B, 1).jobs;
  assert.ok(next.token > old.token);
  assert.equal(replica.work(B, 0, [done(old, "old"), done(next, "new"), failed(next)]).stale, [old.token, next.token]);
  assert.is(replica.ask("get", job("a")).result, "new");
});

test("a job that stalled too often is failed, and does not vanish", () => {
  const replica = new Replica();
  replica.add("a", { attempts: 2 });
  for (const session of [A, B]) {
    assert.equal(ids(replica.work(session, 1)), ["a"]);
    replica.endSession(session);
  }
  const [{ id, error }] = replica.ask("list", { queue: "q", state: "failed" }).jobs;
  assert.equal([id, error], ["a", "the worker's session expired"]);
});

test("a retry does not break the order of a key", () => {
  const replica = new Replica();
  for (const id of ["a1", "b1", "a2", "a3"]) replica.add(id, { key: id[0] });
  const first = replica.work(A, 10);
  assert.equal(ids(first), ["a1", "b1"]);
  assert.equal(ids(replica.work(A, 10, [failed(first.jobs[0])])), [], "a2 waits through the backoff");
  replica.advance(1000);
  assert.equal(ids(replica.work(B, 10)), ["a1"]);
  replica.endSession(B);
  const last = replica.work(A, 10);
  assert.equal(ids(last), ["a1"], "and through a lost attempt");
  const second = replica.work(A, 10, [failed(last.jobs[0])]);
  assert.equal(ids(second), ["a2"], "a failed job frees its key");
  assert.is(replica.run("retry", job("a1")), true);
  assert.equal(ids(replica.work(A, 10, [done(second.jobs[0])])), ["a3"], "a job retried by hand goes last");
});

test("a failed job does not block its id for ever", () => {
  const replica = new Replica();
  const fail = () => replica.work(A, 0, [failed(replica.work(A, 1).jobs[0])]);
  replica.add("a", { attempts: 1 });
  assert.is(replica.run("remove", job("a")), false, "an unfinished job stays");
  fail();
  assert.is(replica.run("retry", job("a")), true);
  fail();
  assert.is(replica.add("a").added, false);
  assert.is(replica.run("remove", job("a")), true);
  assert.is(replica.add("a", { attempts: 1 }).added, true);
  fail();
  replica.advance(RETAINED_MS.failed);
  assert.is(replica.add("a").added, true);
});

test("a cancelled job blocks its key and its id until its handler has ended", () => {
  const replica = new Replica();
  replica.add("a", { key: "k" });
  replica.add("b", { key: "k" });
  const [taken] = replica.work(A, 1).jobs;
  assert.is(replica.run("cancel", job("a")), true);
  assert.equal([replica.stateOf("a"), replica.woken()], ["cancelled", [A]]);
  assert.equal(
    ["cancel", "retry", "remove"].map((name) => replica.run(name, job("a"))),
    [false, false, false],
  );
  assert.is(replica.run("prune", { queue: "q", state: "cancelled" }), 0);
  replica.advance(RETAINED_MS.cancelled - 1);
  const { cancelled, jobs } = replica.work(A, 1);
  assert.equal([cancelled, jobs], [[taken.token], []]);
  assert.equal(ids(replica.work(A, 1, [done(taken)])), ["b"]);
  assert.is(replica.stateOf("a"), "cancelled");
});

test("one job wakes one worker, and a dead worker delays it briefly and costs no attempt", () => {
  const replica = new Replica();
  for (const session of [A, B, C]) assert.is(replica.work(session, 1).isIdle, true);
  replica.add("a");
  assert.equal(replica.woken(), [A]);
  replica.advance(WAKE_TIMEOUT_MS);
  assert.equal(replica.woken(), [B, C]);
  assert.is(replica.work(C, 1).jobs[0].attempt, 1);
});

test("a woken worker that leaves passes the job on at once", () => {
  const replica = new Replica();
  for (const session of [A, B]) replica.work(session, 1);
  replica.add("a");
  replica.work(A, 0, [], { leave: true });
  assert.equal(replica.woken(), [A, B]);
});

test("attempts that a worker never received are given out again", () => {
  const replica = new Replica();
  replica.add("a");
  replica.add("b");
  const [received] = replica.work(A, 1).jobs;
  replica.work(A, 1);
  assert.equal(ids(replica.work(A, 2, [], { running: [received.token] })), ["b"]);
});

test("a worker cannot reach the jobs of another queue", () => {
  const replica = new Replica();
  replica.add("a");
  replica.work(A, 1);
  assert.throws(() => replica.work(A, 0, [], { queue: "other", leave: true }), refusedWith("WorkerOfOtherQueue"));
});

test("followers are told the outcome, and fetch a large one", () => {
  const replica = new Replica();
  for (const id of ["small", "large"]) replica.add(id);
  assert.equal(replica.run("follow", { queue: "q", ids: ["small", "large", "no"] }, B), [
    "followed",
    "followed",
    "missing",
  ]);
  replica.run("follow", { queue: "q", ids: ["small"] }, C);
  replica.endSession(C);
  const [small, large] = replica.work(A, 2).jobs;
  replica.work(A, 0, [done(small, 7), done(large, "x".repeat(60_000))]);
  assert.equal(
    replica.notices
      .filter(({ type }) => type === "finished")
      .map(({ session, id, outcome }) => [session, id, outcome?.result]),
    [
      [B, "small", 7],
      [B, "large", undefined],
    ],
  );
  assert.is(replica.run("follow", { queue: "q", ids: Array(9).fill("large") }, B).length, 3);
  assert.equal(viewstampJobs.notices?.(replica.state, B), [{ type: "resync" }]);
  assert.equal(viewstampJobs.notices?.(replica.state, C), []);
});

test("finished jobs are retained up to a count, a size and an age, and then nothing is left", () => {
  const replica = new Replica();
  const finish = (count, data?) => {
    for (let n = 0; n < count; n++) replica.run("add", { queue: "q", data });
    for (let jobs: Loose[] = []; (jobs = replica.work(A, 1000, jobs.map(done)).jobs).length > 0;);
  };
  finish(RETAINED_JOBS + 5);
  assert.is(replica.ask("counts", "q").done, RETAINED_JOBS);
  assert.equal([replica.stateOf("@5"), replica.stateOf("@6")], [undefined, "done"]);
  finish(140, new Uint8Array(128_000));
  assert.is(replica.ask("counts", "q").done, RETAINED_JOBS);
  assert.is([...replica.state.queues.get("q").jobs.done].filter(({ data }) => data !== undefined).length, 130);
  replica.endSession(A);
  replica.advance(RETAINED_MS.done);
  assert.equal([replica.ask("queues").items, replica.deadline, replica.snapshot().length], [[], undefined, 1]);
});

test("after the date steps back, retention still drops the data of the jobs that finished first", () => {
  const replica = new Replica();
  const finish = (id) => {
    replica.add(id, { data: new Uint8Array(128_000) });
    replica.work(A, 0, replica.work(A, 1).jobs.map(done));
  };
  for (let n = 0; n < 140; n++) finish(`old ${n}`);
  replica.advance(-3_600_000);
  finish("new");
  assert.equal([replica.stateOf("new"), replica.add("new").added], ["done", false]);
  const listed: string[] = [];
  let after: string | undefined;
  do {
    const page = replica.restored().ask("list", { queue: "q", after });
    listed.push(...ids({ jobs: page.jobs.filter(({ isDropped }) => !isDropped) }));
    after = page.next;
  } while (after !== undefined && listed.length < 2);
  assert.equal(listed, ["old 11", "old 12"]);
});

test("a date that steps back delays neither the next job of a key nor a lost attempt", () => {
  const replica = new Replica();
  for (const id of ["a", "b"]) replica.add(id, { key: "k" });
  replica.add("c", { key: "k", delayMs: 1 });
  replica.work(A, 1);
  replica.advance(-3_600_000);
  replica.endSession(A);
  for (const id of ["a", "b"]) {
    const reply = replica.work(B, 1);
    assert.equal(ids(reply), [id]);
    replica.work(B, 0, reply.jobs.map(done));
  }
  assert.is(replica.stateOf("c"), "delayed");
});

test("data that no reply could carry is refused", () => {
  const replica = new Replica();
  const nested = (levels) => (levels === 0 ? 0 : [nested(levels - 1)]);
  assert.throws(() => replica.add("a", { data: "x".repeat(131_073) }), refusedWith("DataTooLarge"));
  assert.throws(() => replica.add("a", { data: nested(33) }), refusedWith("DataTooDeep"));
  assert.equal(replica.ask("queues").items, []);
});

test("pages list every job once, and listings show only readable queues", () => {
  const replica = new Replica();
  for (let n = 0; n < 7; n++) replica.add(`${n}`, { delayMs: n % 2 });
  replica.run("add", { queue: "secret" });
  replica.work(A, 1);
  const listed: string[] = [];
  for (let page = { next: undefined }; listed.length === 0 || page.next !== undefined;)
    listed.push(...ids((page = replica.ask("list", { queue: "q", limit: 2, after: page.next }))));
  assert.is(listed.join(""), "0246135");
  replica.advance(5000);
  const [queue, ...others] = replica.ask("queues", undefined, (name) => name === "q").items;
  assert.equal([queue.counts.waiting, queue.workers, queue.oldestDueMs, others], [6, 1, 5000, []]);
});

test.run();
