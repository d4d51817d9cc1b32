// Jobs whose large values together outgrow the quota. The arguments are the number of histories and the first seed.
import process from "node:process";
import { test as uvuTest } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { kv } from "../../src/entry/kv.ts";
import { SeededRandom } from "../../src/kernel/util/random.ts";
import { TIMEOUTS } from "../../src/services/jobs/client/timeouts.ts";
import { sample } from "../harness/seeds.ts";
import { startNodes, test } from "./support.ts";

const [runs = sample(1, 2), firstSeed = 1] = process.argv.slice(2).map(Number).filter(Boolean);
const LARGE = "x".repeat(200_000);

const { quotaWaitMs } = TIMEOUTS;
uvuTest.before(() => void (TIMEOUTS.quotaWaitMs = 50));
uvuTest.after(() => void (TIMEOUTS.quotaWaitMs = quotaWaitMs));

async function start() {
  const { client } = await startNodes({ maxStateBytes: 2_000_000 });
  const [jobs, store] = [await client(connectJobs), await client(connect, { machine: kv })];
  const outcomeOf = ({ id }: { id: string }) =>
    jobs.result("q", id).then(
      () => "done",
      ({ code, message }) => (code === "JobDataDropped" ? "done" : message),
    );
  return { jobs, store, outcomeOf };
}

for (let seed = firstSeed; seed < firstSeed + runs; seed++)
  test(`jobs that keep each other's large values out all end, and the queue goes on (seed ${seed})`, async () => {
    const random = new SeededRandom(seed);
    const { jobs, outcomeOf } = await start();
    const handler = async (job) => {
      for (const [index, isChild] of job.data.entries())
        await (isChild ? job.child(`${index}`, "children", 0) : job.step(`${index}`, () => LARGE));
      return LARGE;
    };
    const plan = () => ({ data: Array.from({ length: 2 + (seed % 2) }, () => random.next() < 0.2), backoffMs: 0 });
    const added = await jobs.addMany("q", Array.from({ length: 10 }, plan));
    const outcomes = Promise.all(added.map(outcomeOf));
    jobs.work("children", () => LARGE, { concurrency: 8, onError() {} });
    jobs.work("q", handler, { concurrency: 8, onError() {} });
    for (const outcome of await outcomes) assert.match(outcome, /^done|JobOutOfRoom/);
    assert.is(await outcomeOf(await jobs.add("q", [false, false])), "done");
  });

test("a job whose large result is kept out by other data keeps its steps for a retry", async () => {
  const { jobs, store, outcomeOf } = await start();
  const added = await jobs.add("q", 0);
  const value = "x".repeat(20_000);
  for (let n = 0; await store.put({ key: `k${n}`, value }).catch(() => false);) n++;
  let steps = 0;
  const handler = async (job) => (await job.step("small", () => ++steps)) && LARGE;
  jobs.work("q", handler, { onError() {} });
  assert.match(await outcomeOf(added), "delete data");
  await store.deletePrefix("k");
  await jobs.retry("q", added.id);
  assert.equal([await outcomeOf(added), steps], ["done", 1]);
});

test.run();
