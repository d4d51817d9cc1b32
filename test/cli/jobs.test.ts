// `viewstamp jobs` against a real node.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { connectJobs, viewstampJobs } from "../../src/entry/jobs.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { until } from "../harness/until.ts";
import { cleanUp, fed, oneNode, saysOnly, viewstampWith } from "./support.ts";

let url = "";
const jobs = (...args: string[]) => viewstampWith({ VIEWSTAMP_CLUSTER: url }, "jobs", ...args);

onPacedClock(test);

test.before(async () => {
  [url] = await oneNode();
});

test("adds, shows, cancels, retries and removes a job", async () => {
  const added = await jobs("add", "mail", '{"to":"ada"}', "--id", "a\x1b[2J", "--at", "2999-01-31T09:00:00+01:00");
  assert.equal(added, { code: 0, out: "a\\u001b[2J", err: "" });
  const id = "a\x1b[2J";
  assert.match(
    (await jobs("list", "mail")).out,
    /\na\\u001b\[2J +delayed +0\/3 +2999-01-31T08:00:00.000Z +- +- +- +\{"to":"ada"\}$/,
  );
  assert.match((await jobs()).out, /^mail .* no worker$/m);
  assert.match((await jobs("show", "mail", id)).out, /^Job +mail 'a\\u001b\[2J'\nState +delayed\nAttempt +0 of 3\n/);
  assert.equal(JSON.parse((await jobs("get", "mail", id)).out).data, { to: "ada" });
  saysOnly(await jobs("retry", "mail", id), 1, /it is delayed/);
  for (const action of ["cancel", "retry", "cancel"]) assert.is((await jobs(action, "mail", id)).code, 0);
  assert.is(JSON.parse((await jobs("--json")).out).counts.cancelled, 1);
  assert.is((await jobs("remove", "mail", id)).code, 0);
  assert.is((await jobs("prune", "mail", "cancelled")).out, "0");
  saysOnly(await jobs("prune", "mail", "waiting"), 2, /must be done, failed or cancelled/);
  saysOnly(await jobs("get", "mail", id), 5, /has no job/);
});

test("moves a job, shows its undoing, and ends that", async () => {
  await using client = await connectJobs({ cluster: url });
  const options = { undo: () => Promise.reject(new Error("503")), undoBackoffMs: 3_600_000 };
  client.work("sagas", (job) => job.step("charge", () => 1, options).then(() => job.waitFor("go")), { onError() {} });
  await client.add("sagas", 0, { id: "s", delayMs: 3_600_000 });
  saysOnly(await jobs("reschedule", "sagas", "s"), 2, /either --at or --delay-ms/);
  assert.is((await jobs("reschedule", "sagas", "s", "--delay-ms", "0")).code, 0);
  await until("the job is suspended", async () => (await client.get("sagas", "s")).awaits);
  await jobs("cancel", "sagas", "s");
  await until("the undo fails", async () => (await client.get("sagas", "s")).timeline[0].undo);
  const { out } = await jobs("show", "sagas", "s");
  assert.match(out, /^State +delayed: undoing its steps$/m);
  assert.match(out, /^charge +undo +retrying .*try 2; until .*503$/m);
  saysOnly(await jobs("cancel", "sagas", "s"), 1, /--no-undo/);
  assert.is((await jobs("cancel", "sagas", "s", "--no-undo")).code, 0);
  assert.is((await jobs("retry", "sagas", "s", "--failed-steps")).code, 0);
});

test("shows a suspended job as a timeline, with its child and its unread messages", async () => {
  await using client = await connectJobs({ cluster: url });
  client.work("orders", async (job) => {
    await job.step("charge", () => ({ receipt: 7n }));
    await job.step("coupon", () => Promise.reject(new Error("expired\n\x1b[2J"))).catch(() => {});
    await Promise.all([job.sleep("cool-off", 3_600_000), job.child("pack", "parcels", 1, { id: "a box" })]);
  });
  await client.add("orders", { sku: "bolt" }, { id: "42" });
  await client.send("orders", "42", "aproved");
  await until("the job is suspended", async () => (await client.get("orders", "42")).state === "delayed");
  const { out } = await jobs("show", "orders", "42");
  assert.match(out, /^State +delayed: waits for its child pack and 1 more\nAttempt +1 of 3$/m);
  assert.match(out, /^Unread +aproved, sent at \d/m);
  assert.match(out, /^charge +step +done .* m?s +\{"receipt":\{"\$bigint":"7"\}\}$/m);
  assert.match(out, /^coupon +step +failed .*expired\\n\\u001b\[2J$/m);
  assert.match(out, /^cool-off +sleep +sleeping .* until \d/m);
  assert.match(out, /^pack +child +waiting .* job parcels 'a box'$/m);
  assert.match((await jobs("show", "parcels", "a box")).out, /^Parent +orders 42$/m);
  assert.match(
    (await jobs("list", "orders")).out,
    /^42 +delayed +1\/3 .* sleeps in cool-off and 1 more +\{"sku":"bolt"\}$/m,
  );
  await client.cancel("orders", "42");
  assert.match((await jobs("show", "orders", "42")).out, /^cool-off +sleep +left open .*s$/m);
  saysOnly(await jobs("show", "orders", "43"), 5, /has no job/);
});

test("tells the backoff of a job with an open wait from a suspension", async () => {
  await using client = await connectJobs({ cluster: url });
  const handler = async (job) => {
    await Promise.race([job.sleep("limit", 3_600_000), job.step("fetch", () => 1)]);
    throw new Error("on purpose");
  };
  client.work("racing", handler, { onError() {} });
  await client.add("racing", null, { id: "1", backoffMs: 600_000 });
  await until("the attempt fails", async () => (await client.get("racing", "1")).error);
  assert.match((await jobs("show", "racing", "1")).out, /delayed: waits for its next attempt\nAttempt +1 of 3$/m);
});

test("shows and deletes a schedule", async () => {
  await using client = await connectJobs({ cluster: url });
  await client.schedule("digest", { queue: "mail", cron: "0 9 * * *", timeZone: "Europe/Paris" });
  assert.match((await jobs("schedules")).out, /\ndigest +mail +0 9 \* \* \* \(Europe\/Paris\) +once +- +\d{4}-/);
  assert.is((await jobs("unschedule", "digest")).code, 0);
  saysOnly(await jobs("unschedule", "digest"), 5, /no schedule "digest"/);
});

test("sets, shows and removes limits, and pauses a queue", async () => {
  const configure = async (...flags: string[]) => JSON.parse((await jobs("configure", "sms", ...flags)).out);
  const kept = { rate: { limit: 100, perMs: 1000 }, retention: { done: { count: 5 } } };
  saysOnly(await jobs("pause", "sms"), 0, /has no job, worker or schedule yet/);
  await configure("--concurrency", "2", "--rate", "100/1000", "--retention", '{"done":{"count":5}}');
  assert.equal(await configure(), { ...kept, concurrency: 2 });
  assert.equal(await configure("--concurrency", "none", "--max-waiting", "9"), { ...kept, maxWaiting: 9 });
  assert.match((await jobs()).out, /^sms .* paused$/m);
  assert.is((await jobs("resume", "sms", "--json")).out, '{"queue":"sms","changed":true}');
});

test("reads large data and a large message from standard input, and lists only the size", async () => {
  const text = "é".repeat(500_000);
  const withText = (...args: string[]) => fed(JSON.stringify(text), "jobs", ...args, "--cluster", url);
  assert.is((await withText("add", "large", "-", "--id", "a")).out, "a");
  assert.is((await withText("send", "large", "a", "more", "-")).code, 0);
  assert.ok((await jobs("list", "large")).out.length < 1000);
  const client = await connectJobs({ cluster: url });
  try {
    client.work("large", async (job) => job.data === text && (await job.waitFor("more")) === text);
    assert.is(await client.result("large", "a"), true);
  } finally {
    await client.close();
  }
});

test("adds many jobs, searches them, and cancels and retries them all", async () => {
  const lines = Array.from({ length: 1500 }, (_, n) => JSON.stringify({ id: `user/${n}`, at: "2001-01-01T00:00Z" }));
  const addMany = (last: string) => fed([...lines, last].join("\r\n"), "jobs", "add-many", "bulk", "--cluster", url);
  assert.match((await addMany("{")).err, "line 1501 is not JSON");
  assert.match((await addMany(lines[0]!)).out, /user\/1499 +true\nuser\/0 +false$/);
  const { out } = await jobs("list", "bulk", "--search", "499", "--newest-first");
  assert.equal(out.match(/^user\S+/gm), ["user/1499", "user/499"]);
  assert.is((await jobs("cancel-all", "bulk", "waiting")).out, "1500");
  assert.is((await jobs("retry-all", "bulk", "cancelled")).out, "1500");
});

test("debounces a job with a priority, a group and a time limit, and sends it a message", async () => {
  const flags = "--priority=-1 --group g --time-limit-ms 5 --debounce-id d --debounce-ms 600000".split(" ");
  const { out: id } = await jobs("add", "index", "1", ...flags);
  assert.equal(await jobs("add", "index", "2", ...flags), { code: 0, out: id, err: "" });
  const { data, priority, group, timeLimitMs } = JSON.parse((await jobs("get", "index", id)).out);
  assert.equal([data, priority, group, timeLimitMs], [2, -1, "g", 5]);
  assert.is((await jobs("send", "index", id, "approved", "true")).code, 0);
  saysOnly(await jobs("send", "index", id, "approved"), 1, /already/);
  saysOnly(await jobs("send", "index", "other", "approved"), 5, /has no job/);
});

test("declares a schedule and runs it now", async () => {
  const declared = await jobs("schedule", "sync", "sync", "7", "--cron", "0 0 1 1 *", "--overlap", "skip");
  assert.match(declared.out, /-01-01T00:00:00.000Z$/);
  assert.match((await jobs("schedules")).out, /^sync .* skip$/m);
  const { out: id } = await jobs("run-schedule", "sync");
  assert.is(JSON.parse((await jobs("get", "sync", id)).out).data, 7);
  saysOnly(await jobs("run-schedule", "other"), 5, /no schedule "other"/);
});

test("explains a wrong command line", async () => {
  saysOnly(await jobs("mail"), 2, /no action "mail"; it has queues, list/);
  saysOnly(await jobs("cancel", "mail"), 2, /takes QUEUE ID/);
  saysOnly(await jobs("cancel", "mail", "a", "--key", "k"), 2, /does not take --key/);
  saysOnly(await jobs("add", "mail", "{to:1}"), 2, /not JSON/);
  saysOnly(await jobs("add", "mail", "--at", "2030-02-30T09:00:00Z"), 2, /--at must be a date/);
  saysOnly(await jobs("add", "mail", "--debounce-id", "d"), 2, /--debounce-ms is missing/);
  saysOnly(await jobs("configure", "mail", "--rate", "100/s"), 2, /such as 100\/1000/);
  saysOnly(await jobs("retry-all", "mail", "done"), 2, /must be failed or cancelled/);
  saysOnly(await jobs("schedule", "s", "mail"), 2, /either --cron or --every-ms/);
});

test("status counts the jobs that only a newer worker can run", async () => {
  await using client = await connect({ cluster: url, machine: viewstampJobs });
  await client.add({ queue: "old", timeLimitMs: 1000 });
  // A worker of 0.3.0 gives no host.
  await client.work({ queue: "old", worker: 1, outcomes: [], take: 1 });
  assert.match((await viewstampWith({ VIEWSTAMP_CLUSTER: url }, "status")).out, "a worker of a newer release: 1");
});

test.after(cleanUp);
test.run();
