// Tags, steps' results and `onEnd` through a real node: every client, the rights, the quota, and an older cluster.
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../mod.ts";
import { connectJobs, PermanentError, viewstampJobs } from "../../src/entry/jobs.ts";
import { builtInMachines } from "../../src/host/machines.ts";
import { viewstampWith } from "../cli/support.ts";
import { clientOf } from "../edge/support.ts";
import { until } from "../harness/until.ts";
import { ids } from "../jobs/support.ts";
import { jobsVersion } from "../jobs/versions.ts";
import { afterwards, cleanUp } from "../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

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

test("HTTP, the edge client and the CLI add and find tagged jobs, and read their steps", async () => {
  const cluster = await Cluster.ready(["a"], { machines: builtInMachines });
  const [jobs, edge, api] = [await jobsOf(cluster), clientOf(cluster), new Api(cluster.urls[0]!)];
  const cli = (line: string) => viewstampWith({ VIEWSTAMP_CLUSTER: cluster.urls[0]! }, "jobs", ...line.split(" "));
  const draft = "d".repeat(5000);
  await api.ok("POST /v1/jobs/q", { body: { id: "http", tags: ["a", "http"] } });
  await edge.jobs.add("q", 1, { id: "edge", tags: ["a"] });
  await edge.commit({ jobs: [{ queue: "q", data: 1, id: "commit", tags: ["a"] }] });
  await cli("add q --id cli --tag a --tag cli");
  await jobs.add("q", 1, { id: "plain" });
  assert.equal(JSON.parse((await cli("configure q --on-end ended")).out), { onEnd: "ended" });
  jobs.work("q", (job) => job.step("draft", () => draft).then(() => job.waitFor("approval 1")));
  await until("all wait", async () => (await jobs.list("q", { awaits: "approval" })).jobs.length === 5);

  assert.equal(ids(await edge.jobs.list("q", { tags: ["a"], awaits: "app" })).sort(), [
    "cli",
    "commit",
    "edge",
    "http",
  ]);
  const body = JSON.stringify({ queue: "q", tags: ["http", "a"] });
  assert.equal(ids(await api.ok("POST /v1/machines/viewstampJobs/list", { body })), ["http"]);
  assert.equal(JSON.parse((await cli("list q --tag cli --awaits app --json")).out).tags, ["a", "cli"]);
  assert.match((await cli("show q cli")).out, /^Tags +a, cli$/m);

  assert.is(await edge.jobs.stepResult("q", "edge", "draft"), draft);
  assert.is(await edge.jobs.stepResult("q", "edge", "other"), undefined);
  assert.is(JSON.parse((await cli("step-result q cli draft")).out), draft);
  assert.equal([(await cli("step-result q cli other")).code, (await cli("step-result q none draft")).code], [1, 5]);
  await jobs.send("q", "edge", "approval 1");
  await jobs.result("q", "edge");
  assert.is(await codeOf(edge.jobs.stepResult("q", "edge", "draft")), "JobDataDropped");
  assert.is(await codeOf(edge.jobs.stepResult("q", "none", "draft")), "JobNotFound");
  assert.equal((await edge.jobs.list("ended")).jobs[0].data, { queue: "q", id: "edge", state: "done" });
  assert.equal(JSON.parse((await cli("configure q --on-end none")).out), {});
});

test("every client reads a large result and a stream step's values whole", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const [jobs, edge] = [await jobsOf(cluster), clientOf(cluster)];
  const values = { large: { text: "é".repeat(400_000) }, stream: ["a", "b".repeat(60_000), "c"] };
  jobs.work("q", async (job) => {
    await job.step("large", () => values.large);
    await job.step("bytes", () => Buffer.alloc(300_000, 7));
    await job.stream("stream", () => values.stream);
    await job.waitFor("approval");
  });
  await jobs.add("q", "x".repeat(200_000), { id: "j", tags: ["a"] });
  await until("it waits", async () => (await jobs.list("q", { tags: ["a"], awaits: "" })).jobs.length === 1);
  const printed = async (name: string) =>
    JSON.parse(
      (await viewstampWith({ VIEWSTAMP_CLUSTER: cluster.urls[0]! }, "jobs", "step-result", "q", "j", name)).out,
    );
  const readers = [jobs, edge.jobs].map((client) => (name: string) => client.stepResult("q", "j", name));
  for (const read of [...readers, printed])
    for (const [name, value] of Object.entries(values))
      assert.ok(isDeepStrictEqual(await read(name), value), `${read}`);
  assert.ok(isDeepStrictEqual(await jobs.stepResult("q", "j", "bytes"), Buffer.alloc(300_000, 7)));
  await jobs.send("q", "j", "approval");
  await jobs.result("q", "j");
  assert.is(await codeOf(jobs.stepResult("q", "j", "large")), "JobDataDropped");
});

test("setting onEnd needs the right to write to the other queue, and ending a job does not", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { secret, machines: [viewstampJobs] });
  const withRights = async (...rights: string[]) =>
    jobsOf(
      cluster,
      await issueCredential({ secret, subject: "s", rights: rights.map((one) => `viewstampJobs:${one}`) }),
    );
  const [own, both] = [await withRights("write:q", "read:ended"), await withRights("write:q", "write:ended")];
  assert.is(await codeOf(own.configure("q", { onEnd: "ended", concurrency: 1 })), "Forbidden");
  assert.equal(await own.configure("q", {}), {});
  await both.configure("q", { onEnd: "ended" });
  await own.cancel("q", (await own.add("q", 1)).id);
  assert.is((await own.counts("ended")).waiting, 1);
  assert.is(await codeOf(own.stepResult("hidden", "j", "s")), "Forbidden");
});

test("before the switch each new use is refused, and other calls go on", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [jobsVersion(6)] });
  const jobs = await jobsOf(cluster);
  const tags = ["a"];
  const adds = [{}, { tags }, {}, { tags: undefined }].map((options) => codeOf(jobs.add("other", 1, options)));
  assert.equal(await Promise.all(adds), ["ok", "WrongMachine", "ok", "ok"]);
  for (const call of [
    () => jobs.addMany("q", [{ data: 1, tags }]),
    () => jobs.schedule("s", { queue: "q", everyMs: 1e9, tags }),
    () => jobs.list("q", { tags }),
    () => jobs.list("q", { awaits: "" }),
    () => jobs.configure("q", { onEnd: "ended" }),
    () => jobs.stepResult("q", "j", "s"),
    () => clientOf(cluster).commit({ jobs: [{ queue: "q", data: 1, tags }] }),
  ])
    assert.is(await codeOf(call()), "WrongMachine", `${call}`);
  await jobs.schedule("s", { queue: "other", everyMs: 1e9 });
  jobs.work("q", async (job) => {
    await Promise.all([job.waitFor("a"), job.waitFor("b")]);
    return codeOf(job.child("c", "other", 1, { tags }));
  });
  await jobs.add("q", 1, { id: "j" });
  await until("it is suspended", async () => (await jobs.get("q", "j"))?.awaits === "a");
  for (const name of ["a", "b"]) await jobs.send("q", "j", name);
  assert.is(await jobs.result("q", "j"), "WrongMachine");
});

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
