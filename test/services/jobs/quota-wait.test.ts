// A commit that waits for free quota, in simulated time. test/memory/admission.test.ts has a real quota.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import { connect, World } from "./law/worlds.ts";

/** Gives the seconds at which the handler began, and at which its last commit settled. */
async function run(queues: string[], fullMs: number, cancelMs = Infinity) {
  const world = new World();
  const seconds = () => world.clock.elapsedMs / 1000;
  const commit = async () => {
    if (world.clock.elapsedMs < fullMs)
      throw new ViewstampError("QuotaExceeded", "the cluster's state has reached its quota");
    return { done: false };
  };
  const { jobs, engine } = connect(world, true, () => {}, commit);
  const times = { starts: [] as number[], end: Infinity };
  const handler = async (job) => {
    times.starts.push(seconds());
    const commit = job.commit({ jobs: queues.map((queue) => ({ queue, data: 0 })) });
    return commit
      .finally(() => (times.end = seconds()))
      .catch((error) => (error.code === "Conflict" ? "done" : Promise.reject(error)));
  };
  jobs.work("q", handler, { timeLimitMs: 50, onError() {} });
  void world.sleep(cancelMs).then(() => jobs.cancel("q", "j"));
  const result = jobs.add("q", 0, { id: "j", attempts: 1 }).then(() => jobs.result("q", "j"));
  const { value } = await world.finish(
    result.finally(() => world.sleep(1)),
    engine,
  );
  return { ...times, value };
}

test("a wait for free quota outlasts the time limit, and repeats the handler only after five minutes", async () => {
  for (const queues of [["q"], ["next", "next"]]) {
    const { value, starts } = await run(queues, 500_000);
    assert.equal([value, starts.map((at) => Math.floor(at / 60))], ["done", [0, 5]]);
  }
});

test("a cancel ends the wait", async () => {
  const { starts, end } = await run(["next"], Infinity, 60_000);
  assert.equal([starts, end], [[0], 60]);
});

test("in a full state, a commit that grows its own queue gives its slot to the jobs behind it", async () => {
  const { value, starts } = await run(["q", "q"], 100);
  assert.equal([value, starts.length], ["done", 2]);
});

test.run();
