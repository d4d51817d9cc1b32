// A saga's fresh start frees the ids and keys of its finished descendants that have no undos left, and of no other job.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { sample } from "../../harness/seeds.ts";
import { done, failed, type Loose, Replica } from "./support.ts";
import { jobsVersion } from "./versions.ts";

const UNDO = { attempts: 1, backoffMs: 1 };
const LEAF = "leaf";

/** A chain of jobs, each in a queue of its own: the saga, the jobs in `middle`, and the leaf. */
class Chain extends Replica {
  middle = ["m1"];
  middleId: string | undefined;

  report(queue: string, take: number, outcomes: unknown[] = []) {
    const worker = ["saga", LEAF, ...this.middle].indexOf(queue);
    return this.work("1.1", take, outcomes, { queue, worker, host: "h", level: 4 }).jobs;
  }

  take(queue: string) {
    let jobs = [];
    // A worker is first told of the failures that no handler has seen.
    for (let call = 0; call < 2 && jobs.length === 0; call++) jobs = this.report(queue, 1);
    return jobs[0] && { ...jobs[0], queue };
  }

  write({ queue, id, token }, ...records) {
    return this.run("journal", { queue, id, token, from: 0, records });
  }

  /** Runs the chain down to the leaf's parent, and returns the running jobs from the bottom up. */
  descend(): Loose[] {
    const jobs = [this.take("saga")];
    this.write(jobs[0], { kind: "undo", name: "pay", state: "started", undo: UNDO }, { kind: "step", name: "pay" });
    for (const queue of this.middle) {
      this.write(jobs[0], { kind: "child", name: "next", job: { queue, id: this.middleId } });
      jobs.unshift(this.take(queue));
    }
    return jobs;
  }

  /** Returns why the leaf could not be added. */
  addLeaf(parent, options, name = "leaf") {
    return this.write(parent, { kind: "child", name, job: { queue: LEAF, ...options } }).records.at(-1).fault;
  }

  end(job, isOk: boolean) {
    this.report(job.queue, 0, [isOk ? done(job, "r") : { ...failed(job), next: { type: "fail" } }]);
  }

  /** Ends what `descend` has returned, and undoes the saga. */
  undo(jobs: Loose[], isMiddleOk = true) {
    for (const job of jobs) this.end(job, isMiddleOk && job.queue !== "saga");
    const saga = this.take("saga");
    this.write(saga, { kind: "undo", name: "pay", state: "done" });
    this.report("saga", 0, [{ id: saga.id, token: saga.token, ok: false, next: { type: "handBack" } }]);
    assert.is(this.ask("get", { queue: "saga", id: "s" }).state, "failed");
  }

  begin() {
    this.run("configure", { queue: LEAF, failedHoldsKey: true });
    this.run("add", { queue: "saga", id: "s" });
    return this.descend();
  }

  retry() {
    assert.ok(this.run("retry", { queue: "saga", id: "s" }));
    return this.descend();
  }
}

test("the leaf of a generated chain replaces its predecessor, whatever has become of the jobs between", () => {
  for (let seed = 1; seed <= sample(40, 150); seed++) {
    const random = new Random(seed);
    const chain = new Chain();
    chain.middle = ["m1", "m2", "m3"].slice(0, random.pick([1, 2, 3]));
    chain.middleId = random.pick([undefined, "middle"]);
    const options: Loose = random.pick([{ id: "x" }, { key: "k" }, { id: "x", key: "k" }]);
    let jobs = chain.begin();
    for (let round = 0; round < 4; round++) {
      // Some runs fail before they reach the leaf.
      if (random.chance(0.75)) {
        assert.is(chain.addLeaf(jobs[0], options), undefined, `seed ${seed}, round ${round}`);
        const leaf = chain.take(LEAF);
        assert.ok(leaf, `seed ${seed}, round ${round}: the leaf is not blocked`);
        chain.end(leaf, random.chance(0.5));
        if (options.id) assert.is(chain.addLeaf(jobs[0], options, "twin"), "idTaken", `seed ${seed}, round ${round}`);
      }
      const isMiddleOk = random.chance(0.5);
      chain.undo(jobs, isMiddleOk);
      if (random.chance(0.5))
        chain.run("prune", { queue: random.pick(chain.middle), state: isMiddleOk ? "done" : "failed" });
      if (random.chance(0.3)) chain.drop(0);
      if (random.chance(0.3)) chain.state = chain.restored().state;
      chain.advance(random.pick([0, 1000]));
      jobs = chain.retry();
    }
  }
});

test("an id is freed when only its hash is left, and only once", () => {
  const chain = new Chain();
  const crowdOut = () => {
    for (let batch = 0; batch < 10; batch++) {
      chain.run("addMany", { queue: LEAF, jobs: Array(1000).fill({}) });
      for (let jobs = chain.report(LEAF, 500); jobs.length > 0;)
        jobs = chain.report(
          LEAF,
          500,
          jobs.map((job) => done(job)),
        );
    }
    assert.is(chain.ask("get", { queue: LEAF, id: "x" }), undefined);
  };
  const runLeaf = (parent) => {
    assert.is(chain.addLeaf(parent, { id: "x" }), undefined);
    chain.end(chain.take(LEAF), true);
    chain.advance(1);
    crowdOut();
    assert.is(chain.addLeaf(parent, { id: "x" }, "twin"), "idTaken");
  };
  const jobs = chain.begin();
  runLeaf(jobs[0]);
  chain.undo(jobs);
  chain.run("prune", { queue: "m1", state: "done" });
  runLeaf(chain.retry()[0]);
});

test("a job that the saga has not added keeps its id and its key", () => {
  const chain = new Chain();
  const jobs = chain.begin();
  chain.run("add", { queue: LEAF, id: "x", key: "k" });
  chain.end(chain.take(LEAF), false);
  chain.undo(jobs);
  const [parent] = chain.retry();
  assert.is(chain.addLeaf(parent, { id: "x" }), "idTaken");
  chain.addLeaf(parent, { key: "k" }, "keyed");
  assert.is(chain.ask("counts", LEAF).blocked, 1);
});

test("a descendant with undos left keeps its id and its key", () => {
  const chain = new Chain();
  const jobs = chain.begin();
  chain.addLeaf(jobs[0], { id: "x", key: "k" });
  const leaf = chain.take(LEAF);
  chain.write(leaf, { kind: "undo", name: "a", state: "started", undo: UNDO }, { kind: "step", name: "a" });
  chain.end(leaf, false);
  chain.end(chain.take(LEAF), false);
  chain.undo(jobs);
  const [parent] = chain.retry();
  assert.is(chain.addLeaf(parent, { id: "x" }), "idTaken");
  chain.addLeaf(parent, { key: "k" }, "keyed");
  assert.is(chain.ask("counts", LEAF).blocked, 1);
});

for (const [version, fault] of [
  [6, "idTaken"],
  [7, undefined],
] as const)
  test(`a saga that version 6 has undone meets ${fault ?? "no obstacle"} in version ${version}`, () => {
    const chain = new Chain(jobsVersion(6));
    const jobs = chain.begin();
    chain.addLeaf(jobs[0], { id: "x" });
    chain.end(chain.take(LEAF), true);
    chain.undo(jobs);
    chain.machine = jobsVersion(version);
    if (version === 7) chain.state = chain.machine.migrate(chain.state);
    assert.is(chain.addLeaf(chain.retry()[0], { id: "x" }), fault);
  });

test.run();
