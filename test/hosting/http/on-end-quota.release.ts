import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs, PermanentError } from "../../../src/entry/jobs.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { clientOf } from "../../services/edge/support.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => "ok",
    ({ code }) => code,
  );

async function jobsOf(cluster: Cluster, credential?: string) {
  const jobs = await connectJobs({ cluster: cluster.urls, ...(credential && { credential }) });
  afterwards(() => jobs.close());
  return jobs;
}

const QUOTA = 500_000;

async function smallCluster() {
  const cluster = await Cluster.ready(["a"], { machines: builtInMachines, maxStateBytes: QUOTA });
  const jobs = await jobsOf(cluster);
  const add = (count: number) => codeOf(jobs.addMany("q", Array(count).fill({ data: 1 })));
  const fill = async () => {
    while ((await add(20)) === "ok");
    return (await jobs.counts("q")).waiting;
  };
  const bytes = async () => (await jobs.queues()).reduce((sum, queue) => sum + queue.bytes!, 0);
  return { jobs, add, fill, bytes, edge: clientOf(cluster) };
}

test("configure is refused whole if the waiting jobs' ends would not fit, although the state is far from full", async () => {
  const { jobs, add, bytes, edge } = await smallCluster();
  assert.is(await add(1000), "ok");
  assert.ok((await bytes()) < QUOTA / 3);
  for (const client of [jobs, edge.jobs]) {
    const refusal = await client.configure("q", { onEnd: "ended", concurrency: 1 }).catch((error) => error);
    assert.is(refusal.code, "QuotaExceeded");
    assert.match(refusal.message, /the jobs of onEnd need \d+ more bytes/);
  }
  assert.equal(await jobs.configure("q", {}), {});
  await jobs.cancelAll("q", "waiting");
  assert.equal(await jobs.configure("q", { onEnd: "ended" }), { onEnd: "ended" });
});

test("the ends of a full queue fit, keep new jobs out until they have run, and leave room for keys", async () => {
  const { jobs, add, fill, bytes, edge } = await smallCluster();
  await jobs.configure("q", { onEnd: "ended" });
  let total = await fill();
  assert.equal(await jobs.configure("q", { onEnd: "ended" }), { onEnd: "ended" });
  for (let count = total; count > 0; total += count) {
    await jobs.cancelAll("q", "waiting");
    await jobs.prune("q", "cancelled");
    count = await fill();
  }
  assert.is((await jobs.counts("ended")).waiting, total);
  assert.ok((await bytes()) < 0.85 * QUOTA, `${await bytes()}`);
  await edge.kv.put({ key: "k", value: "v".repeat(10_000) });
  jobs.work("ended", () => {}, { concurrency: 20, onError() {} });
  await until("new jobs fit", async () => (await add(20)) === "ok");
});

test("retries pay for their ends, and still drain a quota that failed jobs have filled", async () => {
  const { jobs, fill, bytes } = await smallCluster();
  const total = await fill();
  const fail = () => Promise.reject(new PermanentError("no"));
  const failing = jobs.work("q", fail, { concurrency: 20, onError() {} });
  await until("all have failed", async () => (await jobs.counts("q")).failed === total);
  await failing.close();
  await jobs.configure("q", { onEnd: "ended" });
  assert.is(await codeOf(jobs.retryAll("q", "failed")), "QuotaExceeded");
  const { waiting, failed } = await jobs.counts("q");
  assert.ok(waiting > 0 && failed > 0);
  assert.is(await codeOf(jobs.retry("q", (await jobs.list("q", { state: "failed" })).jobs[0].id)), "QuotaExceeded");
  assert.ok((await bytes()) <= 1.125 * QUOTA);
  let ends = 0;
  jobs.work("q", () => {}, { concurrency: 20 });
  jobs.work("ended", () => void ends++, { concurrency: 20 });
  await until("all have ended", async () => (await codeOf(jobs.retryAll("q", "failed"))) === "ok" && ends === total);
});

test.run();
