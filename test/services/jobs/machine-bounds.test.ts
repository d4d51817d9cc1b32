// Work that outlasts one entry, and what stays of finished jobs.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { MAX_VALUE_DEPTH } from "../../../src/services/jobs/machine/limits.ts";
import { done, failed, ids, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

const [A, B] = ["1.1", "1.2"];
const WORKER = { host: "h", level: 3 };
const PARENT = { queue: "q", id: "parent" };
const times = (length: number, make) => Array.from({ length }, (_, n) => make(n));

function begin(replica, options, records) {
  replica.run("add", { queue: "q", attempts: 1, ...options });
  const [{ id, token }] = replica.work(A, 1, [], WORKER).jobs;
  for (let from = 0; from < records.length; from += 500)
    replica.run("journal", { queue: "q", id, token, from, records: records.slice(from, from + 500) }, A);
  return { id, token };
}

function family(count: number, options = {}) {
  const replica = new Replica();
  const records = times(count, (n) => ({ kind: "child", name: `${n}`, job: { queue: "c", id: `${n}`, ...options } }));
  const attempt = begin(replica, PARENT, records);
  replica.work(A, 0, [{ ...attempt, ok: false, next: { type: "suspend", seen: count, isUnsure: false } }], WORKER);
  return replica;
}

const workOnChildren = (replica, outcomes = []) => replica.work(B, 1, outcomes, { ...WORKER, queue: "c" });

test("whatever cancels, retries, ticks and restores came before, the children end up as their parent last was", () => {
  const many = family(600);
  const step = {
    c: (replica) => void replica.run("cancel", PARENT),
    r: (replica) => void replica.run("retry", PARENT),
    x: (replica) => void replica.run("remove", PARENT),
    t: (replica) => replica.advance(0),
    s: (replica) => replica.restored(),
  };
  for (const plan of ["c", "cr", "csr", "crc", "ctrs", "ctrc", "ctrcsr", "cxs", "ctrcx"]) {
    const replica = [...plan].reduce((one, letter) => step[letter](one) ?? one, many.restored());
    if (plan === "c") assert.ok(replica.ask("counts", "c").waiting > 0, "one entry does not cancel all");
    replica.advance(0);
    const isRetried = plan.lastIndexOf("r") > plan.lastIndexOf("c");
    assert.is(replica.ask("counts", "c")[isRetried ? "waiting" : "cancelled"], 600, plan);
    assert.is(replica.ask("get", PARENT)?.openWaits, isRetried ? 600 : undefined, plan);
    if (plan.includes("x")) assert.is(replica.state.journals.handles().length, 0, plan);
  }
});

test("no descendant starts after a cancel that has yet to reach it, and other jobs start at once", () => {
  const many = new Replica();
  // The last child is the first to start. Its own child is the first after that.
  const childOf = (n) => ({ kind: "child", name: `${n}`, job: { queue: "c", id: `${n}`, priority: n } });
  begin(many, PARENT, times(1200, childOf));
  const [{ id, token }] = workOnChildren(many).jobs;
  const records = [{ kind: "child", name: "g", job: { queue: "c", id: "grandchild", priority: 9999 } }];
  many.run("journal", { queue: "c", id, token, from: 0, records }, B);
  many.run("add", { queue: "c", id: "other", priority: 1150 });
  for (const plan of ["cancel", "cancel restore", "cancel end remove", "cancel end retry"]) {
    let replica = many.restored();
    for (const step of plan.split(" ")) {
      if (step === "restore") replica = replica.restored();
      else if (step === "end") replica.endSession(A);
      else assert.is(replica.run(step, PARENT), true, plan);
    }
    const isRetried = plan.endsWith("retry");
    assert.equal(ids(workOnChildren(replica)), [isRetried ? "grandchild" : "other"], plan);
    if (isRetried) continue;
    for (let reply = workOnChildren(replica); !reply.isIdle; reply = workOnChildren(replica))
      assert.equal(ids(reply), [], plan);
    replica.advance(0);
    assert.is(replica.ask("counts", "c").cancelled, 1201, plan);
  }
});

test("a cancel under way stops neither a child that was retried by hand, nor those of a parent that has ended", () => {
  const replica = family(1200);
  const records = [{ kind: "child", name: "n", job: { queue: "c", id: "orphan", priority: 1 } }];
  replica.run("cancel", PARENT);
  replica.run("remove", PARENT);
  replica.work(A, 0, [done(begin(replica, PARENT, records))], WORKER);
  assert.equal(ids(workOnChildren(replica)), ["orphan"]);
  replica.run("retry", { queue: "c", id: "0" });
  let started: string[] = [];
  while (started.length === 0) started = ids(workOnChildren(replica));
  assert.equal(started, ["0"]);
});

test("a child that still ran when its parent was retried runs again, first of its key, once its handler has ended", () => {
  const replica = family(2, { key: "k" });
  const [running] = workOnChildren(replica).jobs;
  for (const command of ["cancel", "retry"]) assert.is(replica.run(command, PARENT), true);
  assert.is(replica.ask("get", PARENT).openWaits, 2);
  assert.equal(ids(workOnChildren(replica)), []);
  assert.equal(ids(workOnChildren(replica, [failed(running)])), ["0"]);
});

test("a parent does not wait for a child that was deleted before the retry reached it", () => {
  const replica = family(600);
  replica.run("cancel", PARENT);
  replica.advance(0);
  replica.run("retry", PARENT);
  assert.is(replica.run("remove", { queue: "c", id: "599" }), true);
  replica.advance(0);
  assert.is(replica.ask("get", PARENT).openWaits, 599);
});

test("a session with thousands of attempts ends over several entries, also on a restored replica", () => {
  const replica = new Replica();
  for (const worker of [1, 2, 3]) {
    replica.run("addMany", { queue: "q", jobs: times(600, () => ({})) });
    replica.run("follow", { queue: "q", ids: ids(replica.work(A, 600, [], { worker })) });
  }
  replica.endSession(A);
  assert.ok(replica.ask("counts", "q").running > 0);
  const restored = replica.restored();
  restored.advance(0);
  assert.equal(
    [restored.ask("counts", "q").waiting, restored.state.follows, restored.state.sessions.size],
    [1800, 0, 0],
  );
});

test("in version 5 no limit on bytes deletes a failed job, and a huge one costs the others nothing", () => {
  const replica = new Replica(jobsVersion(5));
  const fail = (steps: number, value) => {
    const attempt = begin(
      replica,
      { data: "order" },
      times(steps, (n) => ({ kind: "step", name: `${n}`, value })),
    );
    replica.work(A, 0, [failed(attempt, "e".repeat(500))], WORKER);
  };
  const shown = () =>
    replica
      .ask("list", { queue: "q" })
      .jobs.map(({ data, error, finishedSteps }) => [data, error.length, finishedSteps]);
  fail(2, new Uint8Array(128_000));
  fail(130, new Uint8Array(128_000));
  assert.equal(shown(), [
    ["order", 500, undefined],
    [undefined, 100, 130],
  ]);
  replica.drop(0);
  assert.equal(shown(), [
    [undefined, 100, 2],
    [undefined, 100, 130],
  ]);
  assert.is(replica.state.droppableBytes, 0);
  replica.advance(14 * 86_400_000);
  assert.equal([shown(), replica.state.ledger.failedBytes], [[], 0]);
});

test("done jobs give up their rows only once those take more memory than the payloads", () => {
  const replica = new Replica();
  const finish = () => {
    const attempt = begin(replica, { data: new Uint8Array(3000) }, []);
    replica.work(A, 0, [done(attempt, "result")]);
    replica.drop(20_000);
    assert.is(replica.ask("get", { queue: "q", id: attempt.id }).result, "result");
  };
  times(40, finish);
  assert.is(replica.ask("counts", "q").done, 40);
  times(200, finish);
  assert.ok(replica.ask("counts", "q").done < 100);
});

test("a result of the greatest depth outlasts a retention of no jobs", () => {
  const replica = new Replica();
  const result = times(MAX_VALUE_DEPTH, () => 0).reduce((inner) => [inner], 0);
  replica.run("configure", { queue: "q", retention: { done: { count: 0 } } });
  replica.work(A, 0, [done(begin(replica, { id: "j" }, []), result)]);
  assert.equal(replica.run("follow", { queue: "q", ids: ["j"] })[0].result, result);
});

test.run();
