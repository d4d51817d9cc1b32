// A job's stream over HTTP, and through the edge client.
import { isDeepStrictEqual } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { edgeClient } from "../../../src/entry/edge.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { gate } from "../../services/jobs/support.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const READ = "/v1/watch/stream?queue=q&id=a";

/** The job "a" streams a text at once, and a number at each of two gates. */
async function started(ids: string[] = ["a"]) {
  const cluster = await Cluster.ready(ids, { machines: [viewstampJobs] });
  const jobs = await connectJobs({ cluster: cluster.urls });
  const gates = [gate<bigint>(), gate<bigint>()];
  await jobs.add("q", 0, { id: "a" });
  jobs.work("q", async (job) => void (await job.stream<unknown>("s", () => ["\n\nevent: error", ...gates])));
  return { cluster, gates, api: new Api(cluster.urls.at(-1)!), [Symbol.asyncDispose]: () => jobs.close() };
}

test("a stream resumes by Last-Event-ID, ends with its job, and tells a browser not to return", async () => {
  await using world = await started();
  const { api, gates } = world;
  const stream = await api.events(READ);
  const first = await stream.next();
  assert.equal(first.data, { keep: 0, step: "s", values: ["\n\nevent: error"], position: first.id });
  assert.equal(await api.ok(`GET ${READ}&wait=false&after=${first.id}`), []);
  gates[0]!.open(1n);
  assert.equal((await stream.next()).data.values, [{ $bigint: "1" }]);
  gates[1]!.open(2n);
  await stream.next();
  const last = await stream.next();
  assert.equal([last.data.keep, last.data.end, await stream.next()], [3, "done", undefined]);
  const resumed = await fetch(api.url + READ, { headers: { "Last-Event-ID": first.id } });
  assert.match(
    await resumed.text(),
    /^:\n\nid: .*\ndata: {"keep":1,.*"1".*"2".*\n\nid: .*\ndata: .*"end":"done"}\n\n$/,
  );
  assert.is((await api.send(`GET ${READ}`, { headers: { "Last-Event-ID": last.id } })).status, 204);
});

test("large values reach the readers over HTTP whole, in the first page and in later ones", async () => {
  await using world = await started();
  const values = [300_000, 1, 200_000].map((size, index) => new Uint8Array(size).fill(index));
  await using jobs = await connectJobs({ cluster: world.cluster.urls });
  jobs.work("large", async (job) => void (await job.stream("s", () => values)));
  const { id } = await jobs.add("large", 0);
  await jobs.result("large", id);
  const edge = edgeClient({ cluster: world.cluster.urls });
  const read = (await Array.fromAsync(edge.jobs.read("large", id))).flatMap((event) => event.values);
  assert.ok(isDeepStrictEqual(read, values));
  assert.ok(isDeepStrictEqual(await edge.jobs.stepResult("large", id, "s"), values));
  const overApi = await (
    await fetch(`${world.api.url}/v1/watch/stream?queue=large&id=${encodeURIComponent(id)}`)
  ).text();
  assert.ok(
    overApi.length > 600_000 && overApi === (await (await jobs.events("large", id, new Request("http://a"))).text()),
  );
  for (const one of world.gates) one.open(0n);
});

test("a bad request for a stream is refused", async () => {
  await using world = await started();
  for (const query of ["queue=q", "queue=q&id=", "queue=q&id=a&after=1", "queue=q&id=a&wait=1", "queue=q&id=a&x=1"])
    assert.is(await world.api.outcome(`GET /v1/watch/stream?${query}`), "400 InvalidInput", query);
  assert.is(await world.api.outcome("GET /v1/watch/stream?queue=q&id=b"), "404 JobNotFound");
});

test("the edge client reads on at another node", async () => {
  await using world = await started(["a", "b", "c"]);
  const { cluster, gates } = world;
  const streamed: string[] = [];
  const counting = (url: string, init: RequestInit) => {
    if (!url.includes("wait=false")) streamed.push(url);
    return fetch(url, init);
  };
  const { jobs } = edgeClient({ cluster: cluster.urls, fetch: counting });
  const all: unknown[] = [];
  for await (const { keep, values } of jobs.read("q", "a")) {
    all.splice(keep, Infinity, ...values);
    if (all.length === 1) setTimeout(gates[0]!.open, 0, 1n);
    if (all.length !== 2) continue;
    const serving = cluster.urls.findIndex((url) => new URL(url).port === new URL(streamed.at(-1)!).port);
    await cluster.replicas.get(["a", "b", "c"][serving]!)!.stop();
    gates[1]!.open(2n);
  }
  assert.equal(all, ["\n\nevent: error", 1n, 2n]);
  assert.equal(await jobs.stepResult("q", "a", "s"), all);
  assert.is(
    await jobs
      .read("q", "b")
      .next()
      .catch(({ code }) => code),
    "JobNotFound",
  );
});

test("a signal ends the edge client's reading without an error", async () => {
  await using world = await started();
  const { jobs } = edgeClient({ cluster: world.cluster.urls });
  const controller = new AbortController();
  const events = jobs.read("q", "a", { signal: controller.signal });
  await events.next();
  const pending = events.next();
  controller.abort();
  assert.equal(await pending, { done: true, value: undefined });
});

test.run();
