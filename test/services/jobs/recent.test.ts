// For a minute after a job has finished, `result` gives its outcome, whatever the queue's retention.
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { drop } from "../../../src/services/jobs/machine/quota/dropping.ts";
import { MAX_RECENT_OUTCOME_BYTES, RECENT_MS } from "../../../src/services/jobs/machine/state/recent.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";
import { start } from "./cluster.ts";
import { done, failed, Replica } from "./support.ts";

const retaining = (kept) => ({ retention: { done: kept, failed: kept } });
const answerFor = (replica, id) => replica.run("follow", { queue: "q", ids: [id] })[0];

function finish(replica, id, end) {
  assert.ok(replica.add(id, { attempts: 1 }).added);
  replica.work("1.1", 0, [end(replica.work("1.1", 1).jobs[0])]);
}

test("add and then result gives the outcome of a job that is not retained, and its id is free", async () => {
  await using rig = await start();
  const jobs = await rig.connect();
  await jobs.configure("q", retaining({ count: 0 }));
  jobs.work("q", ({ data }) => data ?? Promise.reject(new Error("boom")), { concurrency: 50, onError() {} });
  const run = async (data, id?) => jobs.result("q", (await jobs.add("q", data, { id, attempts: 1 })).id);
  for (const data of [1, Buffer.from("x"), "too large for a notice".repeat(1000)])
    assert.equal(await run(data, "same"), data);
  assert.is((await rejection(run(null, "same"))).code, "JobFailed");
  assert.is(await jobs.get("q", "same"), undefined);
  const numbers = Array.from({ length: 200 }, (_, n) => n);
  assert.equal(await Promise.all(numbers.map((n) => run(n))), numbers);
});

test("generated histories give each id its last outcome, and count the last minute, also across restarts", () => {
  const random = new Random(1);
  for (const kept of [{ count: 0 }, { count: 2 }, { ms: 0 }, { ms: 3000 }]) {
    let replica = new Replica();
    replica.run("configure", { queue: "q", ...retaining(kept) });
    const last = new Map();
    const ends: number[] = [];
    for (let n = 0; n < 200; n++) {
      const id = random.pick([..."abcdefgh"]);
      if (replica.stateOf(id) === undefined) {
        const result = random.chance(0.8) ? n : undefined;
        finish(replica, id, (job) => (result === undefined ? failed(job) : done(job, result)));
        last.set(id, { at: replica.date, outcome: [result === undefined ? "failed" : "done", result] });
        ends.push(replica.date);
      } else if (replica.run("remove", { queue: "q", id })) last.set(id, { at: -Infinity });
      replica.advance(random.pick([0, 0, 1000, 4000, 50_000]));
      if (random.chance(0.1)) replica = replica.restored();
      for (const [id, { at, outcome }] of last) {
        const answer = answerFor(replica, id);
        if (replica.date < at + RECENT_MS) assert.equal([answer.state, answer.result], outcome);
        else if (replica.date > at + 2.1 * RECENT_MS && !replica.stateOf(id)) assert.is(answer, "missing");
      }
      const gauge = viewstampJobs
        .gauges(replica.state, { date: replica.date })
        .find(({ name }) => name === "finished_last_minute");
      assert.is(gauge.value, ends.filter((at) => at > replica.date - RECENT_MS).length);
    }
  }
});

test("the outcomes have a bound, count towards the quota, and give way to live work", () => {
  const replica = new Replica();
  replica.run("configure", { queue: "q", ...retaining({ count: 0 }) });
  replica.work("1.1", 0);
  const empty = replica.state.bytes;
  const ids = Array.from({ length: 200 }, (_, n) => `${n}`);
  for (const id of ids) finish(replica, id, (job) => done(job, new Uint8Array(60_000)));
  const held = replica.state.bytes - empty;
  assert.ok(held > 0.9 * MAX_RECENT_OUTCOME_BYTES && held <= MAX_RECENT_OUTCOME_BYTES, `${held} bytes`);
  assert.is(answerFor(replica, "0"), "missing");
  assert.is(replica.run("follow", { queue: "q", ids: ids.slice(-20) }).length, 3, "a reply has its usual bound");
  drop(replica.state, 0);
  assert.is(replica.state.bytes, empty);
});

test.run();
