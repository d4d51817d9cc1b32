// The law of `setSchedules`: a call leaves its queue with exactly the given schedules and returns the names that it deleted,
// or is refused and changes nothing. No other queue's schedule changes.
import fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../mod.ts";
import { open } from "../../src/entry/app.ts";
import { openTest } from "../../src/entry/testing.ts";
import { rejection } from "../harness/rejection.ts";
import { start, story } from "./cluster.ts";

const HOUR = 3_600_000;
const HOURLY = { everyMs: HOUR };
const VALID = [HOURLY, { everyMs: 2 * HOUR, data: { n: 1 } }, { cron: "0 8 * * MON", timeZone: "UTC", attempts: 3 }];
const INVALID = [
  ...[{}, null, undefined, "0 8 * * *", { everyMs: 1 }, { cron: "61 * * * *" }, { cron: "0 0 30 2 *" }],
  ...[
    { cron: "* * * * *", timeZone: "Mars/Olympus" },
    { cron: "* * * * *", timezone: "UTC" },
  ],
  ...[{ queue: "b" }, { attempts: 0 }, { missed: "all" }, { data: () => {} }, { data: "x".repeat(300_000) }].map(
    (field) => ({ ...HOURLY, ...field }),
  ),
];
const namesOf = async (jobs) => (await jobs.schedules()).map(({ name, queue }) => `${queue}/${name}`);
const shown = (name, { queue, cron, everyMs, attempts, data }) =>
  JSON.stringify([name, queue, cron, everyMs, attempts, data]);

test("generated calls leave the schedules of a plain reference", async () => {
  const name = fc.oneof(
    { arbitrary: fc.constantFrom("a", "b", "c", "d", "__proto__"), weight: 30 },
    fc.constantFrom("", "\0"),
  );
  const entry = fc.oneof({ arbitrary: fc.constantFrom(...VALID), weight: 8 }, fc.constantFrom(...INVALID));
  const call = fc.record({
    queue: fc.constantFrom("a", "b"),
    entries: fc.array(fc.tuple(name, entry), { maxLength: 3 }),
  });
  const seen = { refused: 0, deleted: 0 };
  const law = async (calls) => {
    await using app = await openTest();
    const reference = new Map();
    for (const { queue, entries } of calls) {
      const wanted = new Map(entries);
      const isBad = ([name, entry]) =>
        !/^\w+$/.test(name) || !VALID.includes(entry) || (reference.get(name)?.queue ?? queue) !== queue;
      const setting = app.jobs.setSchedules(queue, Object.fromEntries(wanted));
      if ([...wanted].some(isBad)) {
        const { code, data, message } = await rejection(setting);
        assert.match(code, /^Invalid(Options|Input)$/);
        assert.ok(isBad([data.name, wanted.get(data.name)]));
        assert.match(message, `schedule ${JSON.stringify(data.name)}`);
        seen.refused++;
      } else {
        const stale = [...reference.keys()].filter((name) => reference.get(name).queue === queue && !wanted.has(name));
        assert.equal(await setting, stale.sort());
        for (const name of stale) reference.delete(name);
        for (const [name, entry] of wanted) reference.set(name, { ...entry, queue });
        seen.deleted += stale.length;
      }
      const stored = (await app.jobs.schedules()).map((one) => shown(one.name, one));
      assert.equal(stored.sort(), [...reference].map(([name, one]) => shown(name, one)).sort());
    }
  };
  await fc.assert(fc.asyncProperty(fc.array(call, { minLength: 4 }), law), { numRuns: 200 });
  assert.ok(seen.refused > 0 && seen.deleted > 0);
});

test("a renamed schedule fires once, and an unchanged one keeps a slot that it has missed", async () => {
  await using app = await openTest({ now: 0 });
  await app.jobs.setSchedules("q", { before: HOURLY, kept: HOURLY });
  await app.advance(1.5 * HOUR);
  assert.equal(await app.jobs.setSchedules("q", { after: HOURLY, kept: HOURLY }), ["before"]);
  const ids = [];
  app.jobs.work("q", ({ id }) => void ids.push(id));
  await app.advance(HOUR);
  assert.equal(ids.sort(), [`after@${2 * HOUR}`, `kept@${HOUR}`, `kept@${2 * HOUR}`]);
});

test("what only looks like an empty object deletes nothing", async () => {
  await using app = await openTest();
  await app.jobs.setSchedules("q", { s: HOURLY });
  for (const given of [undefined, null, [], new Map([["s", HOURLY]]), Promise.resolve({ s: HOURLY }), "", () => {}])
    await rejection(app.jobs.setSchedules("q", given), "InvalidOptions");
  await rejection(app.jobs.setSchedules("", {}), "InvalidOptions");
  await rejection(app.jobs.setSchedules("q", {}, { timeout: 1 }), "InvalidOptions");
  assert.equal(await namesOf(app.jobs), ["q/s"]);
});

story("of two queues that ask for one name at once, one is refused", async () => {
  await using world = await start();
  const clients = [await world.connect(), await world.connect()];
  const results = await Promise.allSettled(clients.map((jobs, index) => jobs.setSchedules(`q${index}`, { s: HOURLY })));
  assert.equal(results.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  assert.equal(await namesOf(clients[0]), [`q${results.findIndex(({ status }) => status === "fulfilled")}/s`]);
});

story("the call waits through an outage, unless it has a time limit or a signal", async () => {
  await using world = await start();
  // Unlike `connect`, `open` does not need an answer within this limit.
  await using app = await open({ cluster: world.cluster.urls, transport: world.cluster.transport, timeoutMs: 1 });
  const { jobs } = app;
  await jobs.setSchedules("q", { old: HOURLY });
  await world.cluster.kill("a");
  const setting = jobs.setSchedules("q", { s: HOURLY });
  await rejection(jobs.setSchedules("q", {}, { timeoutMs: 50 }), "Timeout");
  assert.is((await rejection(jobs.setSchedules("q", {}, { signal: AbortSignal.timeout(50) }))).name, "TimeoutError");
  await world.cluster.restart("a");
  assert.equal(await setting, ["old"]);
  assert.equal(await namesOf(await world.connect()), ["q/s"]);
});

story("a name of a queue that the caller may not read is refused, and nothing is deleted", async () => {
  const secret = generateSecret();
  await using world = await start({ secret });
  const connect = async (...rights) =>
    world.connect({ credential: await issueCredential({ secret, subject: "test", rights }) });
  const [admin, jobs] = [await connect("admin"), await connect("viewstampJobs:write:mine")];
  await admin.setSchedules("hidden", { theirs: HOURLY });
  await jobs.setSchedules("mine", { own: HOURLY });
  await rejection(jobs.setSchedules("mine", { theirs: HOURLY }), "Forbidden");
  assert.equal(await namesOf(admin), ["mine/own", "hidden/theirs"]);
});

test.run();
