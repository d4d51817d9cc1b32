// Jobs in the HTTP API, the edge client and the metrics.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { jobsCall } from "../../../src/hosting/http/api/jobs.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { gate } from "../../services/jobs/support.ts";
import { jobsVersion } from "../../services/jobs/versions.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster, seriesOf } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

test("a job added over HTTP reaches a worker once, and bad or forbidden requests add nothing", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { secret, machines: [viewstampJobs] });
  const credential = await issueCredential({ secret, subject: "web", rights: ["viewstampJobs:write:mail/*"] });
  const api = new Api(cluster.urls[0]!, credential);
  const request = { body: { data: { $bigint: "7" }, at: "2001-01-01T00:00Z" }, headers: { "Idempotency-Key": "k" } };
  const { id } = await api.ok("POST /v1/jobs/mail/eu", request);
  assert.equal(await api.ok("POST /v1/jobs/mail/eu", request), { id, added: true });
  for (const body of [
    { to: "ada" },
    [1],
    5,
    { at: "tomorrow" },
    { attempts: 0 },
    { data: "x".repeat(140_000), key: 1 },
  ])
    assert.is(await api.outcome("POST /v1/jobs/mail/eu", { body }), "400 InvalidInput");
  assert.is(await api.outcome("POST /v1/jobs/other"), "403 Forbidden");
  const body = { queue: "mail/eu", worker: 1, outcomes: [], take: 1 };
  assert.is(await api.outcome("POST /v1/machines/viewstampJobs/work", { body }), "400 InvalidInput");

  await using jobs = await connectJobs({ cluster: cluster.urls, credential });
  assert.is((await jobs.counts("mail/eu")).waiting, 1);
  jobs.work("mail/eu", ({ data }) => data + 1n);
  assert.is(await jobs.result("mail/eu", id), 8n);
});

test("the edge client adds a job once although the first answer is lost", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  let requests = 0;
  const losingFirst = async (url: string, init: RequestInit) => {
    const response = await fetch(url, init);
    if (++requests > 1) return response;
    await response.text();
    throw new TypeError("fetch failed");
  };
  const { jobs } = edgeClient({ cluster: cluster.urls, fetch: losingFirst });
  const at = new Date("2999-01-01T00:00Z");
  const { id } = await jobs.add("mail", new Set([1]), { at });
  const job = await jobs.get("mail", id);
  assert.equal([job?.state, job?.at, job?.data], ["delayed", at.getTime(), new Set([1])]);
  await rejection(jobs.add("mail", 1, { delay: 1 } as never), "InvalidOptions");
  await using client = await connectJobs({ cluster: cluster.urls });
  assert.is((await client.counts("mail")).delayed, 1);
});

test("the age of the oldest due job rises while no entry is logged", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  await new Api(cluster.urls[0]!).ok("POST /v1/jobs/mail");
  const { text } = await cluster.until("a", "/metrics", /^viewstamp_jobs_oldest_due_seconds [1-9]$/m);
  assert.match(text, /^viewstamp_jobs_waiting 1$/m);
});

const CALLS = "POST /v1/machines/viewstampJobs";

test("a queue is filled, limited, paused and emptied over HTTP", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const api = new Api(cluster.urls[0]!);
  const call = (name, input) => api.ok(`${CALLS}/${name}`, { body: JSON.stringify(input) });
  await api.ok("POST /v1/jobs/q", { body: { id: "a", priority: 2, group: "g", timeLimitMs: 9 } });
  assert.is((await call("get", { queue: "q", id: "a" })).priority, 2);
  const [a, b] = await call("addMany", { queue: "q", jobs: [{ id: "a" }, { id: "b" }] });
  assert.equal([a.added, b.added], [false, true]);
  assert.equal(await call("configure", { queue: "q", maxWaiting: 2 }), { maxWaiting: 2 });
  assert.is(await api.outcome("POST /v1/jobs/q"), "507 QuotaExceeded");
  assert.is(await call("pause", "q"), true);
  assert.is(await call("cancelAll", { queue: "q", state: "waiting" }), 2);
  assert.is(await call("retryAll", { queue: "q", state: "cancelled", limit: 1 }), 1);
  const { isPaused, counts } = await call("queue", "q");
  assert.equal([isPaused, counts.waiting], [true, 1]);
  for (const name of ["add", "addMany", "list", "schedule", "pause"])
    for (const body of ["", "null", "5", "[null]"])
      assert.is(await api.outcome(`${CALLS}/${name}`, { body }), "400 InvalidInput", `${name} ${body}`);
});

test("a schedule is declared, moved and run over HTTP", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const api = new Api(cluster.urls[0]!);
  const spec = { queue: "q", cron: "0 0 1 1 *", timeZone: "Asia/Tokyo", overlap: "skip" };
  const request = { body: spec, headers: { "Idempotency-Key": "k" } };
  const { nextAt } = await api.ok("PUT /v1/schedules/a/b", request);
  assert.match(new Date(nextAt).toISOString(), "-12-31T15:00:00");
  assert.equal(await api.ok("PUT /v1/schedules/a/b", request), { nextAt });
  for (const bad of [{ cron: "0 0 30 2 *" }, { cron: 5 }, { timeZone: "Mars" }, { queue: 1 }, { nextAt: 1 }])
    assert.match(await api.outcome("PUT /v1/schedules/a/b", { body: { ...spec, ...bad } }), /^400 /);
  await api.ok("PUT /v1/schedules/a/b", { body: { ...spec, queue: "moved" } });
  assert.ok((await api.ok(`${CALLS}/runSchedule`, { body: { name: "a/b", queue: "moved" } })).added);
});

test("the edge client adds with every option, and wakes a job with a message", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [viewstampJobs] });
  const { jobs } = edgeClient({ cluster: cluster.urls });
  const options = { priority: 3, group: "g", timeLimitMs: 60_000, debounce: { id: "d", ms: 1 } };
  const { id } = await jobs.add("q", 1, options);
  const job = await jobs.get("q", id);
  assert.equal([job?.priority, job?.group, job?.timeLimitMs, job?.debounceId], [3, "g", 60_000, "d"]);
  await using client = await connectJobs({ cluster: cluster.urls });
  client.work("q", (job) => job.waitFor("paid"));
  assert.is(await jobs.send("q", id, "paid", 7n), true);
  assert.is(await client.result("q", id), 7n);
});

test("metrics name a bounded number of readable queues, and still show a hung or failed job of any other", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { secret, machines: [viewstampJobs] });
  const credentialOf = (right) => issueCredential({ secret, subject: "s", rights: [right] });
  await using jobs = await connectJobs({ cluster: cluster.urls, credential: await credentialOf("admin") });
  await Promise.all(Array.from({ length: 300 }, (_, n) => jobs.add(`tenant/${n}`, n)));
  for (const queue of ["hidden", "tenant/"]) {
    jobs.work(queue, ({ key }) => (key ? gate() : Promise.reject(new Error("no"))), { onError() {} });
    await rejection(jobs.result(queue, (await jobs.add(queue, 1, { attempts: 2, backoffMs: 0 })).id), "JobFailed");
    await jobs.addMany(
      queue,
      [1, 2].map((data) => ({ data, key: "k" })),
    );
  }
  await jobs.pause("tenant/0");
  const headers = { Authorization: `Bearer ${await credentialOf("viewstampJobs:read:tenant/*")}` };
  const text = await until("the attempt has run for a second", async () => {
    const text = await (await fetch(`${new Api(cluster.urls[0]!).url}/metrics`, { headers })).text();
    return /oldest_running_seconds\{queue=""\} [1-9]/.test(text) ? text : "";
  });
  const value = (name) => seriesOf(text)[`viewstamp_queue_${name}`];
  assert.not.match(text, "hidden");
  assert.is(new Set(text.match(/queue="[^"]+"/g)).size, 100);
  assert.equal([value('jobs{queue="",state="waiting"}'), value('failed_attempts_total{queue="tenant/"}')], [201, 2]);
  assert.equal([value('paused{queue="tenant/0"}'), value('oldest_due_seconds{queue="tenant/0"}')], [1, 0]);
  assert.ok(value('oldest_blocked_seconds{queue=""}') >= 1);
  assert.ok(value('last_failure_timestamp_seconds{queue=""}') > 1e9);
});

test("on version 5 of the machine every call asks for an upgrade", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [jobsVersion(5)] });
  assert.is(await new Api(cluster.urls[0]!).outcome("POST /v1/jobs/q"), "501 WrongMachine");
  await rejection(edgeClient({ cluster: cluster.urls }).jobs.counts("q"), "WrongMachine");
});

test("on version 7, clients and workers are refused and change nothing", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [jobsVersion(7)] });
  const api = new Api(cluster.urls[0]!);
  const { id } = await api.ok("POST /v1/jobs/q");
  await using jobs = await connectJobs({ cluster: cluster.urls });
  for (const client of [jobs, edgeClient({ cluster: cluster.urls }).jobs])
    for (const call of [() => client.add("q", 0), () => client.cancelAll("q", "waiting"), () => client.get("q", id)])
      assert.match((await rejection(call(), "WrongMachine")).message, "needs version 8");
  const refusal = Promise.withResolvers();
  const worker = jobs.work("q", () => refusal.resolve("the job has run"), { onError: refusal.resolve });
  assert.is((await refusal.promise).code, "WrongMachine");
  await worker.close({ graceMs: 0 });
  assert.is(await api.outcome(`${CALLS}/list`, { body: { queue: "q", tags: ["a"] } }), "501 WrongMachine");
  assert.is(await api.ok(`${CALLS}/cancelAll`, { body: { queue: "q", state: "waiting" } }), 1);
});

test("a command names the version that 0.16.0 gives it, so that a retry finds its stored answer on either release", () => {
  for (const [name, input, version] of [
    ["add", { queue: "q" }, 6],
    ["add", { queue: "q", tags: ["a"] }, 7],
    ["addMany", { queue: "q", jobs: [{}, { tags: ["a"] }] }, 7],
    ["cancelMatching", { queue: "q", state: "waiting" }, 6],
    ["cancelMatching", { queue: "q", state: "waiting", limit: 1 }, 7],
    ["retryMatching", { queue: "q", state: "failed", limit: 1 }, 7],
    ["retryMatching", { queue: "q", state: "failed", tags: ["a"] }, 8],
    ["configure", { queue: "q", onEnd: "ended" }, 7],
    ["schedule", { name: "s", tags: ["a"] }, 7],
    ["pruneBatch", { queue: "q", state: "done" }, 7],
  ])
    assert.equal(jobsCall(name, input), { machine: "viewstampJobs", name, input, version });
});

test.run();
