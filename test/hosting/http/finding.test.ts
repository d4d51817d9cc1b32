// Tags, steps' results and `onEnd` through a real node: every client, the rights, and an older cluster.
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { viewstampWith } from "../../cli/support.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { clientOf } from "../../services/edge/support.ts";
import { ids } from "../../services/jobs/support.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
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

test.run();
