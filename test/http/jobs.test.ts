// Adding jobs through the HTTP API and the edge client.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../mod.ts";
import { edgeClient } from "../../src/entry/edge.ts";
import { connectJobs, viewstampJobs } from "../../src/entry/jobs.ts";
import { rejection } from "../jobs/support.ts";
import { cleanUp } from "../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

test.after.each(cleanUp);

test("a job added over HTTP reaches a worker once, and bad or forbidden requests add nothing", async () => {
  const secret = generateSecret();
  const cluster = await Cluster.ready(["a"], { secret, machines: [viewstampJobs] });
  const credential = await issueCredential({ secret, subject: "web", rights: ["viewstampJobs:write:mail/*"] });
  const api = new Api(cluster.urls[0]!, credential);
  const request = { body: { data: { $bigint: "7" }, at: "2001-01-01T00:00Z" }, headers: { "Idempotency-Key": "k" } };
  const { id } = await api.ok("POST /v1/jobs/mail/eu", request);
  assert.equal(await api.ok("POST /v1/jobs/mail/eu", request), { id, added: true });
  for (const body of [{ to: "ada" }, [1], 5, { at: "tomorrow" }, { attempts: 0 }, { data: "x".repeat(140_000) }])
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

test.run();
