// Undoing and idempotency keys, on the machine alone.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { done, failed, ids, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

const NEW = { host: "h", level: 4 };
const JOB = { queue: "q", id: "j" };
const start = (name: string) => ({ kind: "undo", state: "started", name, undo: { attempts: 1, backoffMs: 0 } });

/** A running job whose step "a" has an undo. */
function charged(replica = new Replica()) {
  replica.add("j", { data: "order", attempts: 1 });
  const [job] = replica.work("1.1", 1, [], NEW).jobs;
  const write = (...records) => replica.run("journal", { ...JOB, token: job.token, from: 0, records, maxBytes: 1 });
  write(start("a"), { kind: "step", name: "a", value: "receipt" });
  return { replica, job, write };
}

test("an earlier worker never gets a job with an undo", () => {
  const { replica } = charged();
  replica.endSession("1.1", false);
  assert.equal(ids(replica.work("1.2", 1, [], { host: "h", level: 3 })), []);
  assert.is(replica.ask("queue", "q").needNewerWorker, 1);
});

test("after a cancel, a result is recorded, but no start, child or outcome", () => {
  const { replica, job, write } = charged();
  write(start("b"));
  replica.run("cancel", JOB);
  assert.ok(write(start("c"), { kind: "step", name: "b" }).stop);
  write({ kind: "child", name: "d", job: { queue: "q" } });
  assert.ok(replica.work("1.1", 1, [done(job)], NEW).jobs[0].isUndoing);
  assert.equal(
    replica.ask("get", JOB).timeline.map(({ name, state }) => `${name} ${state}`),
    ["a done", "b done"],
  );
});

test("a start reserves quota, and a small result fits even into a full journal", () => {
  const { replica, write } = charged();
  const before = replica.state.begunBytes;
  write(start("b"));
  assert.ok(replica.state.begunBytes > before + 800);
  const sizes = [...Array(512).fill(131_000), ...Array(40).fill(1000), ...Array(20).fill(50)];
  for (const [n, size] of sizes.entries()) write({ kind: "step", name: `${n}`, value: new Uint8Array(size) });
  write({ kind: "step", name: "b", value: "x".repeat(200) });
  assert.is(replica.state.job("q", "j").extras.undos.due, 2);
});

test("without free quota, a started step is still recorded, and the next one begins the undoing", () => {
  const { replica, write } = charged();
  write(start("b"));
  replica.state.shortage = { freeBytes: 0, maxBegunBytes: 0, reserveBytes: 0, shareBytes: 0 };
  write({ kind: "step", name: "b", value: "receipt" });
  assert.match(write(start("c")).stop.error, "JobOutOfRoom");
  assert.is(replica.state.job("q", "j").extras.undos.due, 2);
});

test("without free quota, a small result fails no job, but the next wait does", () => {
  const { replica, write } = charged();
  replica.add("plain");
  const [{ id, token }] = replica.work("1.1", 1, [], NEW).jobs;
  replica.state.shortage = { freeBytes: 0, maxBegunBytes: 0, reserveBytes: 0, shareBytes: 0 };
  const ship = { kind: "step", name: "ship", value: "x".repeat(250) };
  replica.run("journal", { queue: "q", id, token, from: 0, records: [ship] });
  assert.equal([write(ship).stop, replica.stateOf(id)], [undefined, "running"]);
  assert.match(write({ kind: "wait", name: "go" }).stop.error, "JobOutOfRoom");
});

test("a loop of small results ends with the second reserve", () => {
  const { replica, write } = charged();
  replica.state.shortage = { freeBytes: 0, maxBegunBytes: 0, reserveBytes: 20_000, shareBytes: 0 };
  let steps = 0;
  while (!write({ kind: "step", name: `${steps}`, value: "x".repeat(250) }).stop) steps++;
  assert.ok(steps > 20 && steps < 80, `${steps} steps`);
});

test("retryAll passes over a job that has left a step behind in version 4", () => {
  const { replica, job, write } = charged(new Replica(jobsVersion(4)));
  write({ kind: "step", name: "ship" });
  const [undoRun] = replica.work("1.1", 1, [failed(job)], NEW).jobs;
  const records = [{ kind: "undo", state: "done", name: "a", value: "in doubt" }];
  replica.run("journal", { ...JOB, token: undoRun.token, from: 0, records });
  replica.work("1.1", 0, [done(undoRun)], NEW);
  assert.is(replica.ask("get", JOB).error, "boom");
  replica.machine = jobsVersion(5);
  replica.state = replica.machine.migrate(replica.state);
  assert.is(replica.run("retryAll", { queue: "q", state: "failed" }), 0);
});

test("in version 5 a dropped error still counts what is not undone, and has its cause", () => {
  const { replica, job, write } = charged(new Replica(jobsVersion(5)));
  write(...[..."bcdefg"].map((name) => ({ kind: "step", name, value: new Uint8Array(1000) })));
  const [undoRun] = replica.work("1.1", 1, [failed(job)], NEW).jobs;
  replica.run("journal", {
    ...JOB,
    token: undoRun.token,
    from: 0,
    records: [{ kind: "undo", state: "done", name: "a" }],
  });
  replica.work("1.1", 0, [done(undoRun)], NEW);
  replica.drop(0);
  assert.is(replica.ask("get", JOB).error, 'not undone: "g" (it has no undo), "f" (it has no undo), and 4 more; boom');
});

for (const freeBytes of [0, 10_000])
  test(`with ${freeBytes} bytes left, a result that no undo needs leaves the second reserve alone`, () => {
    const { replica, write } = charged();
    replica.add("other");
    const [{ id, token }] = replica.work("1.2", 1, [], NEW).jobs;
    const writeOther = (record) => replica.run("journal", { queue: "q", id, token, from: 0, records: [record] }, "1.2");
    writeOther(start("b"));
    const maxBegunBytes = replica.state.begunBytes + freeBytes;
    replica.state.shortage = { freeBytes: 0, maxBegunBytes, reserveBytes: 50_000, shareBytes: 0 };
    const { stop } = write({ kind: "step", name: "large", value: new Uint8Array(100_000) });
    writeOther({ kind: "step", name: "b", value: new Uint8Array(5000) });
    assert.is(replica.state.job("q", id).extras.undos.due, 1);
    assert.match(stop.error, /^JobOutOfRoom/);
  });

test("a cancelled child that stops late is no longer awaited by a parent that was retried and has failed", () => {
  const replica = new Replica();
  const write = ({ token }, ...records) => replica.run("journal", { ...JOB, token, from: 0, records });
  replica.add("j", { attempts: 1 });
  const [first] = replica.work("1.1", 1, [], NEW).jobs;
  write(first, { kind: "child", name: "c", job: { queue: "q", id: "c" } });
  const [child] = replica.work("1.2", 1, [], NEW).jobs;
  replica.run("cancel", JOB);
  replica.work("1.1", 0, [failed(first)], NEW);
  assert.ok(replica.run("retry", JOB));
  const [second] = replica.work("1.1", 1, [], NEW).jobs;
  write(second, start("a"), { kind: "step", name: "a" });
  const [undoRun] = replica.work("1.1", 1, [failed(second)], NEW).jobs;
  replica.work("1.2", 0, [failed(child)], NEW);
  write(undoRun, { kind: "undo", state: "done", name: "a" });
  replica.work("1.1", 0, [done(undoRun)], NEW);
  assert.is(replica.ask("get", JOB).state, "failed");
  assert.ok(replica.run("retry", JOB), "no child is unfinished, so the job can start afresh");
});

for (const [version, guide] of [
  [7, "job-versions"],
  [8, "workflows"],
] as const)
  test(`in version ${version} a job that reaches the limit on records is undone, and links to ${guide}.md`, () => {
    const { replica, write } = charged(new Replica(jobsVersion(version)));
    const pages = Array.from({ length: 30 }, (_, page) =>
      write(...Array.from({ length: 1000 }, (_, n) => ({ kind: "step", name: `${page}.${n}` }))),
    );
    assert.is(
      pages[29].stop.error,
      `the job has reached 30000 records; continue in another job (docs/guides/${guide}.md#continue-in-a-new-job)`,
    );
    assert.ok(replica.ask("get", JOB).isUndoing);
  });

test("in version 5 only a job whose undo has failed keeps its payloads", () => {
  const { replica, job } = charged(new Replica(jobsVersion(5)));
  const [undoRun] = replica.work("1.1", 1, [failed(job)], NEW).jobs;
  assert.match(replica.work("1.1", 1, [failed(undoRun)], NEW).failed[0].error, '"a" (its undo failed: boom)');
  assert.is(replica.state.droppableBytes, 0);
  for (let n = 0; n < 140; n++) {
    replica.add(`${n}`, { data: new Uint8Array(130_000), attempts: 1 });
    replica.work("1.1", 0, [failed(replica.work("1.1", 1, [], NEW).jobs[0])], NEW);
  }
  assert.ok(replica.ask("get", { queue: "q", id: "0" }).isDropped);
  assert.is(replica.ask("get", JOB).data, "order");
  assert.is(replica.run("retryAll", { queue: "q", state: "failed", limit: 1 }), 1);
  assert.ok(replica.ask("get", JOB).isUndoing);
});

test("a restored job keeps its key, and twin clusters give different ones", () => {
  const keyIn = (replica, digit: string) =>
    replica.work("1.1", 1, [], { ...NEW, salt: digit.repeat(16) }).jobs[0].idempotencyKey;
  const original = new Replica();
  original.add("before any worker");
  const twin = original.restored();
  assert.is(keyIn(original, "a"), keyIn(twin, "b"));
  for (const replica of [original, twin]) replica.add("later");
  const key = keyIn(original.restored(), "c");
  assert.is(keyIn(original, "a"), key);
  assert.is.not(keyIn(twin, "b"), key);
});

test.run();
