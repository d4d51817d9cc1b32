// What an operator of a queue with many tenants does over HTTP.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { openApi } from "../../../src/hosting/http/api/openapi.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { until } from "../../harness/until.ts";
import { gate } from "../../services/jobs/support.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster, seriesOf } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const CALLS = "/v1/machines/viewstampJobs";
const WATCH = "/v1/watch/job?queue=q&id=a";

async function started(options: object = {}, ids: string[] = ["a"]) {
  const cluster = await Cluster.ready(ids, { machines: [viewstampJobs], ...options });
  const api = new Api(cluster.urls.at(-1)!);
  const call = (name: string, input: unknown) => api.ok(`POST ${CALLS}/${name}`, { body: JSON.stringify(input) });
  return { cluster, api, call };
}

test("one tenant's jobs are limited, paused, found, cancelled and retried", async () => {
  const { cluster, api, call } = await started();
  const queue = "q";
  const limits = { groupRate: { limit: 5, perMs: 1000 }, groupMaxWaiting: 2, attempts: 7, jitter: 0.2 };
  assert.equal(await call("configure", { queue, ...limits }), limits);
  for (const id of ["a1", "a2", "b1"]) await api.ok("POST /v1/jobs/q", { body: { id, group: id[0], key: id[0] } });
  assert.is(await api.outcome("POST /v1/jobs/q", { body: { group: "a" } }), "507 QuotaExceeded");
  assert.is(await call("pauseGroup", { queue, group: "a" }), true);
  assert.equal((await call("pausedGroups", { queue })).items, [{ name: "a" }]);
  assert.equal(
    (await call("list", { queue, group: "a" })).jobs.map(({ id, attempts, heldBy }) => ({ id, attempts, heldBy })),
    [
      { id: "a1", attempts: 7, heldBy: "groupPaused" },
      { id: "a2", attempts: 7, heldBy: { key: "a", id: "a1" } },
    ],
  );
  const one = { changed: 1, skipped: 0 };
  assert.equal(await call("cancelMatching", { queue, state: "waiting", key: "b" }), one);
  assert.is((await call("retryMatching", { queue, state: "cancelled", group: "a" })).changed, 0);
  assert.equal(await call("retryMatching", { queue, state: "cancelled", group: "b" }), one);
  assert.is(await call("resumeGroup", { queue, group: "a" }), true);
  assert.is((await call("get", { queue, id: "a1" })).heldBy, "noWorker");
  const series = seriesOf((await cluster.get("a", "/metrics")).text);
  assert.is(series['viewstamp_queue_finished_total{queue="q",state="cancelled"}'], 1);
});

test("a job that retention has deleted is watched to its outcome", async () => {
  const { api, call } = await started();
  await call("configure", { queue: "q", retention: { cancelled: { count: 0 } } });
  await api.ok("POST /v1/jobs/q", { body: { id: "a" } });
  await call("cancel", { queue: "q", id: "a" });
  assert.is(await call("get", { queue: "q", id: "a" }), null);
  assert.match(
    await (await fetch(api.url + WATCH)).text(),
    /event: job\ndata: {"queue":"q","id":"a",.*"state":"cancelled"/,
  );
});

test("bad options are refused and change nothing", async () => {
  const { api, call } = await started();
  await api.ok("POST /v1/jobs/q", { body: { id: "a", group: "g" } });
  const contents = async () => {
    const { oldestDueMs, ...queue } = await call("queue", "q");
    return [queue, await call("list", { queue: "q" })];
  };
  const before = await contents();
  for (const [name, fields] of [
    ["configure", { attempts: 5, jitter: 1.5 }],
    ["configure", { backoffMs: 10, maxBackoffMs: 9 }],
    ["configure", { groupRate: { limit: 0, perMs: 1 } }],
    ["configure", { failedHoldsKey: "true" }],
    ["pauseGroup", {}],
    ["pauseGroup", { group: "" }],
    ["cancelAll", { state: "waiting", group: "other" }],
    ["cancelMatching", { state: "waiting", group: null }],
    ["cancelMatching", { state: "waiting", groups: "other" }],
    ["cancelMatching", { state: "waiting", group: "g", after: "1" }],
    ["retryMatching", { state: "done", group: "g" }],
    ["list", { key: "" }],
    ["workers", { after: 1 }],
  ] as const) {
    const outcome = await api.outcome(`POST ${CALLS}/${name}`, { body: { queue: "q", ...fields } });
    assert.is(outcome, "400 InvalidInput", `${name} ${JSON.stringify(fields)}`);
  }
  for (const query of ["queue=q", "id=a", "queue=q&id=", "queue=q&id=a&after=1"])
    assert.is(await api.outcome(`GET /v1/watch/job?${query}`), "400 InvalidInput", query);
  assert.is(await api.outcome("GET /v1/watch/job?queue=q&id=b"), "404 NotFound");
  assert.equal(await contents(), before);
});

test("a stream follows a job through a failover, ends with it, and tells a browser not to return", async () => {
  const { cluster, api, call } = await started({}, ["a", "b", "c"]);
  await api.ok("POST /v1/jobs/q", { body: { id: "a", data: "\n\nevent: error" } });
  const stream = await api.events(WATCH);
  const first = await stream.next();
  assert.equal([first.id, first.event, first.data.state], [undefined, "job", "waiting"]);
  assert.is(first.data.data, "\n\nevent: error");
  await cluster.replicas.get(await cluster.primary())!.stop();

  await using jobs = await connectJobs({ cluster: cluster.urls });
  const finish = gate<bigint>();
  jobs.work("q", () => finish);
  const { state, host } = (await stream.next()).data;
  assert.is(state, "running");
  const [worker] = (await call("workers", { queue: "q" })).items;
  assert.equal([worker.host, worker.running], [host, 1]);
  finish.open(7n);
  const last = await stream.next();
  assert.equal([last.data.state, last.data.result], ["done", { $bigint: "7" }]);
  assert.is(await stream.next(), undefined);
  assert.is((await api.send(`GET ${WATCH}`, { headers: { "Last-Event-ID": last.id } })).status, 204);
});

test("a stream gives the outcome of a job that its queue does not keep", async () => {
  const { api, call } = await started();
  await call("configure", { queue: "q", retention: { cancelled: { count: 0 } } });
  await api.ok("POST /v1/jobs/q", { body: { id: "a" } });
  const stream = await api.events(WATCH);
  await stream.next();
  await call("cancel", { queue: "q", id: "a" });
  assert.is((await stream.next()).data.state, "cancelled");
});

test("a stream ends with an error when its credential expires", async () => {
  const secret = generateSecret();
  const { api } = await started({ secret });
  const apiOf = async (mode: string, ttlMs: number) =>
    new Api(api.url, await issueCredential({ secret, subject: "s", rights: [`viewstampJobs:${mode}:q`], ttlMs }));
  await (await apiOf("write", 600_000)).ok("POST /v1/jobs/q", { body: { id: "a" } });
  const stream = await (await apiOf("read", 1000)).events(WATCH);
  assert.is((await stream.next()).event, "job");
  assert.is((await stream.next()).data.code, "Unauthorized");
  assert.is(await stream.next(), undefined);
});

test("a stream whose client has left frees its subscription", async () => {
  const { cluster, api } = await started();
  await api.ok("POST /v1/jobs/q", { body: { id: "a" } });
  const stream = await api.events(WATCH);
  await stream.next();
  await until("the stream waits", async () => (await cluster.subscriptions("a")) === 1);
  stream.close();
  await until("the subscription ends", async () => (await cluster.subscriptions("a")) === 0);
});

test("OpenAPI lets a jitter be a fraction", () => {
  const { schema } = openApi().paths[`${CALLS}/configure`].post.requestBody.content["application/json"];
  assert.equal(schema.properties.jitter, { type: "number", minimum: 0, maximum: 1, nullable: true });
});

test.run();
