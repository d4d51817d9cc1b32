// The law of a debounce: the newest data runs within `maxMs` of the last attempt's end, and no older data is retried
// once newer data has come.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { sample } from "../../harness/seeds.ts";
import { done, failed, type Loose, Replica } from "./support.ts";

const [A, queue] = ["1.1", "q"];
const WORKER = { host: "h", level: 4 };
const debounce = { id: "d", ms: 100, maxMs: 300 };
const save = (replica: Replica, data: unknown, more = {}) =>
  replica.run("add", { queue, data, debounce, attempts: 2, backoffMs: 60_000, ...more });

function take(replica: Replica) {
  replica.advance(debounce.maxMs);
  return replica.work(A, 1, [], WORKER).jobs[0];
}

const step = (replica: Replica, { id, token }: Loose) =>
  replica.run("journal", { queue, id, token, from: 0, records: [{ kind: "step", name: "s", value: 1 }] });

const STEP_BACKOFF = { kind: "step", name: "s", error: "down", waitMs: 60_000 };

function suspend(replica: Replica, { id, token }: Loose, ...records: object[]) {
  replica.run("journal", { queue, id, token, from: 0, records });
  const next = { type: "suspend", seen: records.length, isUnsure: false };
  replica.work(A, 0, [{ id, token, ok: false, next }], WORKER);
}

test("new data runs afresh and without a backoff, in generated series", () => {
  for (let seed = 1; seed <= sample(50, 200); seed++) {
    const random = new SeededRandom(seed);
    const options = seed % 2 === 0 ? { key: "k" } : {};
    const keys = new Set<string>();
    let replica = new Replica();
    let [newest, started] = [0, 0];
    let running: Loose;
    for (let turn = 0; turn < 40; turn++) {
      if (random.next() < 0.4) save(replica, ++newest, options);
      else if (running !== undefined) {
        const how = random.next();
        if (how < 0.3) step(replica, running);
        if (how > 0.7) suspend(replica, running, STEP_BACKOFF);
        else replica.work(A, 0, [random.next() < 0.7 ? failed(running) : done(running)], WORKER);
        running = undefined;
      } else {
        running = take(replica);
        assert.is(running?.data, newest > started ? newest : undefined, `seed ${seed}`);
        if (running === undefined) continue;
        assert.equal([running.attempt, running.journal, keys.has(running.idempotencyKey)], [1, undefined, false]);
        keys.add(running.idempotencyKey);
        started = newest;
      }
      if (random.next() < 0.1) replica = replica.restored();
    }
  }
});

for (const hasSteps of [false, true])
  test(`a job in its backoff ${hasSteps ? "is cancelled if it has steps" : "takes the new data"}, also in a full queue`, () => {
    const replica = new Replica();
    replica.run("configure", { queue, maxWaiting: 1 });
    const { id } = save(replica, "broken");
    const job = take(replica);
    if (hasSteps) step(replica, job);
    replica.work(A, 0, [failed(job)], WORKER);
    assert.is(save(replica, "good").added, hasSteps);
    assert.is(replica.stateOf(id), hasSteps ? "cancelled" : "delayed");
  });

test("new data leaves a job alone that also waits for something other than a retry", () => {
  const replica = new Replica();
  const { id } = save(replica, "old");
  const job = take(replica);
  save(replica, "during the run");
  suspend(replica, job, STEP_BACKOFF, { kind: "sleep", name: "rest", waitMs: 60_000 });
  save(replica, "after it");
  assert.is(replica.stateOf(id), "delayed");
});

test("data that replaces a job in its backoff does not overtake the later jobs of its key", () => {
  const replica = new Replica();
  save(replica, "broken", { key: "k" });
  replica.work(A, 0, [failed(take(replica))], WORKER);
  replica.run("add", { queue, data: "delete", key: "k" });
  save(replica, "good", { key: "k" });
  const first = take(replica);
  replica.work(A, 0, [done(first)], WORKER);
  assert.equal([first.data, take(replica).data], ["delete", "good"]);
});

test.run();
