// The law of `setSchedules`: a call leaves its queue with the given schedules and those that `schedule` made, and
// returns the names that it deleted, or is refused and changes nothing. No other queue's schedule changes. Overlapping
// calls leave exactly the list of one of them: of the last, if they come from one client.

import * as assert from "uvu/assert";
import { connect, generateSecret, issueCredential } from "../../../mod.ts";
import { open } from "../../../src/entry/app.ts";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { setSchedules } from "../../../src/services/jobs/client/declaring.ts";
import { MAX_SCHEDULES } from "../../../src/services/jobs/machine/limits.ts";
import { fc } from "../../harness/properties.ts";
import { rejection } from "../../harness/rejection.ts";
import { sample } from "../../harness/seeds.ts";
import { sleep, test } from "../../harness/virtual-time.ts";
import { start } from "./cluster.ts";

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
    single: fc.option(fc.constantFrom("a", "b", "c", "d"), { freq: 2 }),
  });
  const seen = { refused: 0, deleted: 0, kept: 0 };
  const law = async (calls) => {
    await using app = await openTest();
    const reference = new Map();
    for (const { queue, entries, single } of calls) {
      if (single !== null) {
        await app.jobs.schedule(single, { ...HOURLY, queue });
        reference.set(single, { ...HOURLY, queue, isSingle: true });
      }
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
        const others = [...reference.keys()].filter((name) => reference.get(name).queue === queue && !wanted.has(name));
        const stale = others.filter((name) => !reference.get(name).isSingle);
        seen.kept += others.length - stale.length;
        assert.equal(await setting, stale.sort());
        for (const name of stale) reference.delete(name);
        for (const [name, entry] of wanted) reference.set(name, { ...entry, queue });
        seen.deleted += stale.length;
      }
      const stored = (await app.jobs.schedules()).map((one) => shown(one.name, one));
      assert.equal(stored.sort(), [...reference].map(([name, one]) => shown(name, one)).sort());
    }
  };
  await fc.assert(fc.property(fc.array(call, { minLength: 4 }), law), { numRuns: sample(50, 200) });
  assert.ok(seen.refused > 0 && seen.deleted > 0 && seen.kept > 0);
});

/** Runs a call for each list on the queue "q", one request at a time. `turns` chooses the call that sends the next. */
async function interleave(client, jobs, lists, turns: Iterator<number>) {
  const waiting = [];
  let onPause: (value?: unknown) => void;
  const untilPause = (resume) => new Promise((resolve) => resume((onPause = resolve)));
  const inTurn = (send) => (options) =>
    new Promise((resolve) => onPause(waiting.push(resolve))).then(() => send(options));
  const sleeping = [];
  const setTimer = (_, callback) => {
    onPause(sleeping.push(callback));
    return { cancel() {} };
  };
  const timers = { wallNow: Date.now, random: () => 0, setTimer };
  const call = (options, send) => inTurn(send)(options);
  const calls = { call, ask: call };
  const list = inTurn(() => jobs.schedules());
  const results = [];
  for (const schedules of lists) {
    const call = () => setSchedules({ client, timers }, calls, list, { queue: "q", schedules }, {});
    await untilPause(() =>
      results.push(
        call()
          .catch((error) => error)
          .finally(() => onPause()),
      ),
    );
  }
  for (let step = 0; waiting.length + sleeping.length > 0; step++) {
    // A backoff grows, until it outlasts the requests of the others.
    if (step < 80 || waiting.length === 0) waiting.push(...sleeping.splice(0, 1));
    await untilPause(waiting.splice(turns.next().value % waiting.length, 1)[0]);
  }
  return Promise.all(results);
}

const listOf = (entries, queue = "q") =>
  Object.entries(entries)
    .map(([name, entry]) => shown(name, { ...entry, queue }))
    .sort()
    .join();
const storedList = async (jobs) =>
  listOf(Object.fromEntries((await jobs.schedules()).filter((one) => one.queue === "q").map((one) => [one.name, one])));

test("generated interleavings of several clients leave exactly the list of one accepted call", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const { urls: cluster, transport } = world.cluster;
  await using client = await connect({ cluster, transport, machine: viewstampJobs });
  await jobs.setSchedules("other", { taken: HOURLY });
  const valid = fc
    .array(fc.tuple(fc.constantFrom("a", "b", "c", "d"), fc.constantFrom(...VALID)), { maxLength: 3 })
    .map(Object.fromEntries);
  const refused = fc.constant({ unwanted: HOURLY, taken: HOURLY });
  const lists = fc.tuple(valid, valid, fc.oneof(valid, refused));
  const law = async (before, lists, turns) => {
    await jobs.setSchedules("q", before);
    const results = await interleave(client, jobs, lists, turns);
    const accepted = lists.filter((entries) => !("taken" in entries));
    assert.equal(
      lists.filter((_, index) => Array.isArray(results[index])),
      accepted,
    );
    const left = await storedList(jobs);
    assert.ok(
      accepted.some((entries) => listOf(entries) === left),
      `left: ${left}`,
    );
    assert.ok((await namesOf(jobs)).includes("other/taken"));
  };
  await fc.assert(fc.property(valid, lists, fc.iterator(fc.noBias(fc.nat(5))), law), { numRuns: sample(30, 300) });
});

test("instances that start at once, each with a list of its own, end with one list", async () => {
  await using world = await start();
  const clients = await Promise.all(Array.from({ length: 8 }, () => world.connect()));
  for (const nameOf of [() => "same", (index) => `own${index}`]) {
    const lists = clients.map((_, data) => ({ first: { ...HOURLY, data }, [nameOf(data)]: { ...HOURLY, data } }));
    await Promise.all(clients.map((jobs, index) => jobs.setSchedules("q", lists[index])));
    assert.ok(lists.map((entries) => listOf(entries)).includes(await storedList(clients[0])));
  }
});

test("one client's calls take effect in their order, although one between them gives up", async () => {
  await using app = await openTest();
  const stop = new AbortController();
  const first = app.jobs.setSchedules("q", { a: HOURLY, b: HOURLY, c: HOURLY });
  const aborted = rejection(app.jobs.setSchedules("q", { d: HOURLY }, { signal: stop.signal }));
  const last = app.jobs.setSchedules("q", { c: VALID[1] });
  stop.abort("why");
  assert.equal(await Promise.all([first, aborted, last]), [[], "why", ["a", "b"]]);
  assert.is(await storedList(app.jobs), listOf({ c: VALID[1] }));
});

test("close sends a call that waits for an earlier one", async () => {
  await using world = await start();
  const jobs = await world.connect();
  await Promise.all([jobs.setSchedules("q", { a: HOURLY }), jobs.setSchedules("q", { b: HOURLY }), jobs.close()]);
  assert.equal(await namesOf(await world.connect()), ["q/b"]);
});

test("a call without a rival writes each schedule once, whatever its fields", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const { urls: cluster, transport } = world.cluster;
  await using client = await connect({ cluster, transport, machine: viewstampJobs });
  const data = [new Map([[1, new Date(5)]]), new Array(2), -0, Number.NaN, { b: undefined, a: Buffer.of(1) }, 1n];
  const entries = [
    { ...HOURLY, data, tags: [], missed: undefined, priority: 0 },
    { cron: "@daily", timeZone: "UTC", tags: ["b", "a"], missed: "skip", overlap: "allow", key: "k", group: "g" },
    { ...HOURLY, data: null, attempts: 2, backoffMs: 5, maxBackoffMs: 9, jitter: 0.5, timeLimitMs: 1000 },
  ];
  let writes = 0;
  const schedule = (input) => client.schedule(input).finally(() => writes++);
  const counting = { getSchedule: client.getSchedule, schedule };
  await interleave(counting, jobs, [{ ...entries, last: HOURLY }], new Array(100).fill(0).values());
  assert.is(writes, entries.length + 1);
});

test("a call that would exceed the cluster's limit of schedules adds none", async () => {
  await using app = await openTest();
  await app.jobs.setSchedules("other", { s: HOURLY });
  const schedules = Object.fromEntries(Array.from({ length: MAX_SCHEDULES }, (_, index) => [index, HOURLY]));
  await rejection(app.jobs.setSchedules("q", schedules), "QuotaExceeded");
  assert.is((await app.jobs.schedules()).length, 1);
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

test("a schedule that version 5 stored is adopted if the call names it, and otherwise kept and reported", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const { urls: cluster, transport } = world.cluster;
  await using client = await connect({ cluster, transport, machine: viewstampJobs });
  for (const name of ["named", "customer"]) await client.schedule({ ...HOURLY, name, queue: "stored" });
  const [warnings, { warn }] = [[] as string[], console];
  console.warn = (text) => warnings.push(text);
  try {
    assert.equal(await jobs.setSchedules("stored", { named: HOURLY }), []);
    assert.equal(await jobs.setSchedules("stored", {}), ["named"]);
  } finally {
    console.warn = warn;
  }
  assert.equal(await namesOf(jobs), ["stored/customer"]);
  assert.is(warnings.length, 1);
  assert.match(warnings[0], '"customer"');
});

test("the entries are read when the call is made", async () => {
  await using app = await openTest();
  const entry = { ...HOURLY, data: { n: 1 } };
  const setting = app.jobs.setSchedules("q", { s: entry });
  Object.assign(entry, { everyMs: 2 * HOUR }).data.n = 2;
  await setting;
  assert.equal(
    (await app.jobs.schedules()).map(({ everyMs, data }) => [everyMs, data]),
    [[HOUR, { n: 1 }]],
  );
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

test("of two queues that ask for one name at once, one is refused", async () => {
  await using world = await start();
  const clients = [await world.connect(), await world.connect()];
  const results = await Promise.allSettled(clients.map((jobs, index) => jobs.setSchedules(`q${index}`, { s: HOURLY })));
  assert.equal(results.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  assert.equal(await namesOf(clients[0]), [`q${results.findIndex(({ status }) => status === "fulfilled")}/s`]);
});

test("the call waits through an outage, unless it has a time limit or a signal", async () => {
  await using world = await start();
  // Unlike `connect`, `open` does not need an answer within this limit.
  await using app = await open({ cluster: world.cluster.urls, transport: world.cluster.transport, timeoutMs: 1 });
  const { jobs } = app;
  await jobs.setSchedules("q", { old: HOURLY });
  await world.cluster.kill("a");
  const setting = jobs.setSchedules("q", { s: HOURLY });
  await rejection(jobs.setSchedules("q", {}, { timeoutMs: 50 }), "Timeout");
  const stop = new AbortController();
  void sleep(50).then(() => stop.abort("why"));
  assert.is(await rejection(jobs.setSchedules("q", {}, { signal: stop.signal })), "why");
  await world.cluster.restart("a");
  assert.equal(await setting, ["old"]);
  assert.equal(await namesOf(await world.connect()), ["q/s"]);
});

test("a name of a queue that the caller may not read is refused, and no schedule is edited or deleted", async () => {
  const secret = generateSecret();
  await using world = await start({ secret });
  const connect = async (...rights) =>
    world.connect({ credential: await issueCredential({ secret, subject: "test", rights }) });
  const [admin, jobs] = [await connect("admin"), await connect("viewstampJobs:write:mine")];
  await admin.setSchedules("hidden", { theirs: HOURLY });
  await jobs.setSchedules("mine", { own: HOURLY, stale: HOURLY });
  const before = await admin.schedules();
  await rejection(jobs.setSchedules("mine", { own: { everyMs: 2 * HOUR }, theirs: HOURLY }), "Forbidden");
  assert.equal(await admin.schedules(), before);
});

test.run();
