// Large values of jobs in the HTTP API, the edge client and the dashboard's calls.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { edgeClient } from "../../../src/entry/edge.ts";
import { connectJobs, viewstampJobs } from "../../../src/entry/jobs.ts";
import { fromJson } from "../../../src/kernel/client/http/json.ts";
import { fetchParts } from "../../../src/services/jobs/client/parts.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import type { Loose } from "../../services/jobs/support.ts";
import { afterwards, cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const MIB = 2 ** 20;
const text = (letter: string, bytes = 600_000) => letter.repeat(bytes);
const once = (body: unknown) => ({ body, headers: { "Idempotency-Key": "k" } });

async function start(options = {}) {
  const { urls } = await Cluster.ready(["a"], { machines: [viewstampJobs, kv], ...options });
  return { urls, api: new Api(urls[0]!) };
}

test("an edge client adds, sends, commits and reads large values", async () => {
  const { urls } = await start();
  const edge: Loose = edgeClient({ cluster: urls, timeoutMs: 60_000 });
  const jobs = await connectJobs({ cluster: urls });
  afterwards(() => jobs.close());
  const bytes = new Uint8Array(10 * MIB).fill(7);
  await edge.jobs.add("q", bytes, { id: "j" });
  await edge.jobs.addMany("other", [{ data: text("a"), id: "a" }, { data: 1 }, { data: [text("b")], id: "b" }]);
  await edge.commit({ jobs: [{ queue: "other", data: text("c"), id: "c" }], writes: [{ key: "k", value: "v" }] });
  assert.is(await edge.jobs.send("q", "j", "m", text("m")), true);
  jobs.work("q", async (job) => (await job.waitFor<string>("m")) + job.data.length);
  await jobs.result("q", "j");
  // These go into one batch.
  const [j, ...others] = await Promise.all([
    edge.jobs.get("q", "j"),
    ...[..."abc"].map((id) => edge.jobs.get("other", id)),
  ]);
  assert.ok(Buffer.from(j.data).equals(bytes) && j.result === text("m") + 10 * MIB);
  assert.ok(JSON.stringify(others.map(({ data }) => data)) === JSON.stringify([text("a"), [text("b")], text("c")]));
  const [listed] = (await edge.jobs.list("q")).jobs;
  assert.equal([listed.data, listed.dataBytes, "dataParts" in j], [undefined, 10 * MIB + 5, false]);
  assert.match((await rejection(edge.jobs.add("q", text("x", 11 * MIB)), "InvalidInput")).message, "the limit is");
});

test("the last event of a watch has a large result, for a caller that may only read", async () => {
  const secret = generateSecret();
  const { urls } = await start({ secret });
  const as = (right: string) => issueCredential({ secret, subject: "s", rights: [`viewstampJobs:${right}:q`] });
  await using jobs = await connectJobs({ cluster: urls, credential: await as("write") });
  const api = new Api(urls[0]!, await as("read"));
  for (const [id, count] of [["kept", 10] as const, ["deleted", 0] as const]) {
    await jobs.configure("q", { retention: { done: { count } } });
    await jobs.add("q", 0, { id });
    const stream = await api.events(`/v1/watch/job?queue=q&id=${id}`);
    let event = await stream.next();
    await using _worker = jobs.work("q", () => text("é\n", 3 * MIB));
    while (event.id !== "end") event = await stream.next();
    assert.equal([event.data.state, event.data.result === text("é\n", 3 * MIB)], ["done", true]);
  }
});

test("a repeated request adds one job, even if that has filled the quota", async () => {
  const { api } = await start({ maxStateBytes: 4 * MIB });
  const request = once({ data: text("a", 2 * MIB) });
  const first = await api.ok("POST /v1/jobs/q", request);
  assert.equal(await api.ok("POST /v1/jobs/q", request), first);
  assert.match(await api.outcome("POST /v1/jobs/q", once({ data: text("b", 2 * MIB) })), "IdempotencyKeyReused");
  const other = { ...request, headers: { "Idempotency-Key": "other" } };
  assert.match(await api.outcome("POST /v1/jobs/q", other), "QuotaExceeded");
  await api.ok("POST /v1/machines/viewstampJobs/cancel", { body: { queue: "q", id: first.id } });
  assert.is((await api.ok("POST /v1/jobs/q", other)).added, true);
});

test("a forbidden, invalid or oversized request stages nothing", async () => {
  const secret = generateSecret();
  const { urls } = await start({ secret });
  const as = async (...rights: string[]) => new Api(urls[0]!, await issueCredential({ secret, subject: "s", rights }));
  const [api, stranger] = [await as("viewstampJobs:write:q"), await as("viewstampJobs:write:r")];
  const data = text("d");
  for (const [route, body, outcome] of [
    ["/v1/jobs/r", { data }, "403 Forbidden"],
    ["/v1/commit", { jobs: [{ queue: "r", data }] }, "403 Forbidden"],
    ["/v1/commit", { jobs: [{ queue: "r", data, attempts: 0 }] }, "400 InvalidInput"],
    ["/v1/jobs/q", { data, attempts: 0 }, "400 InvalidInput"],
    ["/v1/jobs/q", { data: text("d", 11 * MIB) }, "413 TooLarge"],
  ] as const)
    assert.is(await api.outcome(`POST ${route}`, { body }), outcome, route);
  const { id } = await api.ok("POST /v1/jobs/q", { body: { data } });
  const { dataParts } = await api.ok("POST /ui/api/job", json({ queue: "q", id }));
  const part = (queue: string) => ({ queue, id: dataParts.id, index: 0 });
  assert.match(await stranger.outcome("POST /ui/api/part", json(part("q"))), "403");
  assert.equal(await stranger.ok("POST /ui/api/part", json(part("r"))), {});
  assert.is(await stranger.ok("POST /v1/machines/viewstampJobs/part", { body: part("r") }), null);
});

const json = (body: unknown) => ({ body, headers: { "Content-Type": "application/json" } });

test("the dashboard adds large data, and gives its page the parts", async () => {
  const { api } = await start();
  const data = text("d", 400_000);
  await api.ok("POST /ui/api/act", json({ action: "add", queue: "q", json: `"${data}"`, options: { id: "j" } }));
  const { rows } = await api.ok("POST /ui/api/jobs", json({ queue: "q", search: "" }));
  assert.is(rows[0].data, "(400004 bytes)");
  const { dataParts } = await api.ok("POST /ui/api/job", json({ queue: "q", id: "j" }));
  const send = async (_, ref) => fromJson((await api.ok("POST /ui/api/part", json(ref))).part);
  assert.ok((await fetchParts(send, "q", dataParts)) === data);
});

test.run();
