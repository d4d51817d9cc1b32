// The law of retention: until its time ends, a failed job can be retried and an own id is taken.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { RETAINED_JOBS, RETAINED_MS } from "../../../src/services/jobs/machine/limits.ts";
import { IdSet } from "../../../src/services/jobs/machine/store/id-set.ts";
import { sample } from "../../harness/seeds.ts";
import { seedsOf } from "./runs.ts";
import { done, failed, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

const [A, queue] = ["1.1", "q"];
const WORKER = { host: "h", level: 4 };
const names = (prefix: string, length: number) => Array.from({ length }, (_, n) => `${prefix}${n}`);
const gauge = (replica: Replica, wanted: string) =>
  replica.machine.gauges(replica.state, { now: 0, date: replica.date }).find(({ name }) => name === wanted).value;

/** Adds the jobs and ends them. Returns the ids that were free. */
function runAll(replica: Replica, ids: string[], state = "done", options = {}): string[] {
  const free: string[] = [];
  for (let from = 0; from < ids.length; from += 1000) {
    const jobs = ids.slice(from, from + 1000).map((id) => ({ id, data: id, attempts: 1, ...options }));
    for (const { id, added } of replica.run("addMany", { queue, jobs })) if (added) free.push(id);
    if (state === "cancelled") replica.run("cancelAll", { queue, state: "waiting" });
    for (let taken = replica.work(A, 1000).jobs; taken.length > 0;)
      taken = replica.work(
        A,
        1000,
        taken.map((job) => (state === "done" ? done(job) : failed(job))),
      ).jobs;
  }
  return free;
}

function dropAll(replica: Replica): void {
  while (replica.state.droppableBytes > 0) replica.drop(0);
}

function overflowed(state = "done"): Replica {
  const replica = new Replica();
  runAll(replica, names("e", RETAINED_JOBS + 500), state);
  return replica;
}

for (const seed of seedsOf(1, 2))
  test(`an id is taken exactly until its retention ends or it is removed, seed ${seed}`, () => {
    const random = new SeededRandom(seed);
    const below = (end: number) => Math.floor(random.next() * end);
    const ends = new Map<string, { state: string; expiry: number }>();
    let replica = new Replica();
    const isTaken = (id: string) => (ends.get(id)?.expiry ?? 0) > replica.date;
    for (let round = 0; round < sample(5, 16); round++) {
      const state = ["done", "done", "done", "failed", "cancelled"][below(5)];
      const ids = [...new Set(Array.from({ length: 4000 }, () => `e${below(60_000)}`))];
      const free = ids.filter((id) => !isTaken(id));
      assert.is(`${runAll(replica, ids, state)}`, `${free}`);
      for (const id of free) ends.set(id, { state, expiry: replica.date + RETAINED_MS[state] });
      for (let count = 0; count < 100; count++) {
        const id = `e${below(60_000)}`;
        const [outcome] = replica.run("follow", { queue, ids: [id] });
        assert.is(outcome.state, isTaken(id) ? ends.get(id)?.state : undefined);
        if (outcome.state === "failed") assert.is(replica.ask("get", { queue, id }).data, id);
        assert.is(replica.run("remove", { queue, id }), isTaken(id));
        ends.delete(id);
      }
      if (random.next() < 0.2) dropAll(replica);
      if (random.next() < 0.2) replica = replica.restored();
      replica.advance(below(round < 10 ? 3 : 12) * 3_600_000);
    }
    replica.endSession(A);
    replica.advance(RETAINED_MS.failed);
    assert.is(replica.state.bytes, 0);
  });

test("a set of ids equals a map while it grows and shrinks, and takes at most 40 bytes for each", () => {
  const [set, map, random] = [new IdSet("0123456789abcdef"), new Map<string, number>(), new SeededRandom(1)];
  for (let date = 0; date < 40_000; date++) {
    const id = `${"\0".repeat(date % 3)}${Math.floor(random.next() * 10_000)}`;
    assert.is(set.dateOf(id), map.get(id));
    map.delete(id);
    if (random.next() < 0.1) set.delete(id);
    else {
      set.set(id, date);
      map.set(id, date);
    }
  }
  for (const date of map.values()) {
    assert.is(set.oldest, date);
    assert.ok(set.size < 1000 || set.bytes <= 40 * set.size);
    set.deleteOldest(-1);
  }
  assert.is(set.size, 0);
});

for (const state of ["done", "cancelled"])
  test(`the id of an old ${state} job stays taken without its row`, () => {
    const replica = overflowed(state);
    assert.equal([replica.ask("counts", queue)[state], replica.stateOf("e0")], [RETAINED_JOBS, undefined]);
    assert.not(replica.add("e0").added);
    assert.is(replica.run("send", { queue, id: "e0", name: "late" }), false);
    replica.run("prune", { queue, state });
    assert.ok(replica.add("e0").added);
  });

test("a child cannot take a kept id", () => {
  const replica = overflowed();
  replica.add("parent");
  const [{ id, token }] = replica.work(A, 1, [], WORKER).jobs;
  const records = [{ kind: "child", name: "c", job: { queue, id: "e0" } }];
  assert.is(replica.run("journal", { queue, id, token, from: 0, records }).records[0].fault, "idTaken");
});

test("a shorter retention frees kept ids, although no further job finishes", () => {
  const replica = overflowed();
  const keptAfter = (retention: object) => {
    replica.run("configure", { queue, retention: { done: retention } });
    replica.advance(10_000);
    return replica.state.queues.get(queue).keptIds?.get("done")?.ids.size;
  };
  assert.ok(gauge(replica, "projected_id_bytes") > 500 * 24 * 1440);
  assert.is(keptAfter({ count: 1_000_000 }), 500);
  assert.is(keptAfter({ count: RETAINED_JOBS + 200 }), 200);
  assert.is(keptAfter({ ms: 1000 }), undefined);
  assert.is(gauge(replica, "projected_id_bytes"), 0);
});

test("no default count or size costs a failed job its data, also one that failed in version 5", () => {
  const replica = new Replica(jobsVersion(5));
  runAll(replica, ["old"], "failed", { data: "x".repeat(5000) });
  replica.machine = jobsVersion(6);
  replica.state = replica.machine.migrate(replica.state);
  runAll(replica, names("large", 150), "failed", { data: new Uint8Array(130_000) });
  runAll(replica, names("e", RETAINED_JOBS), "failed");
  dropAll(replica);
  let retried = 0;
  for (let count = 1; count > 0; retried += count) count = replica.run("retryAll", { queue, state: "failed" });
  assert.is(retried, RETAINED_JOBS + 151);
});

test("the steps of failed jobs hold a queue back in a shortage, until the jobs are pruned", () => {
  const replica = new Replica();
  for (const id of ["a", "b"]) replica.add(id, { attempts: 1 });
  const [job] = replica.work(A, 1, [], WORKER).jobs;
  const records = [{ kind: "step", name: "s", value: new Uint8Array(100_000) }];
  replica.run("journal", { queue, id: "a", token: job.token, from: 0, records });
  replica.state.shortage = { freeBytes: 0, reserveBytes: 50_000, shareBytes: 50_000, maxBegunBytes: 150_000 };
  assert.equal(replica.work(A, 1, [failed(job)], WORKER).jobs, []);
  replica.woken();
  replica.run("prune", { queue, state: "failed" });
  assert.equal(replica.woken(), [A]);
});

test("each job that gives up its data is counted, and keeps its group", () => {
  const replica = new Replica();
  const ids = runAll(replica, names("e", 150), "done", { data: new Uint8Array(130_000), group: "ada" });
  const dropped = ids.map((id) => replica.ask("get", { queue, id })).filter(({ isDropped }) => isDropped);
  assert.equal([...new Set(dropped.map(({ group }) => group))], ["ada"]);
  assert.is(gauge(replica, "dropped"), dropped.length);
});

test("configure changes only the states that its retention names", () => {
  const replica = new Replica();
  const set = (retention: unknown) => replica.run("configure", { queue, retention }).retention;
  set({ failed: { ms: 5 }, done: { ms: 6 } });
  assert.equal(set({ done: { count: 1 }, failed: undefined }), { failed: { ms: 5 }, done: { count: 1 } });
  assert.equal(set({ failed: {} }), { failed: {}, done: { count: 1 } });
  assert.is(set(null), undefined);
});

test.run();
