// Schedules: the machine's rows together with the slots that a worker computes.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { firstSlot, slotsToFire } from "../../../src/services/jobs/client/slots.ts";
import { FIRE_TIMEOUT_MS } from "../../../src/services/jobs/machine/limits.ts";
import { failed, Replica } from "./support.ts";

const [A, B] = ["1.1", "1.2"];
const [MINUTE, HOUR] = [60_000, 3_600_000];

function declare(replica: Replica, spec) {
  const { date, schedule } = replica.ask("getSchedule", "s");
  const nextAt = spec.cron && firstSlot(spec, date);
  return replica.run("schedule", { name: "s", queue: "q", ...spec, nextAt, replaces: schedule?.queue });
}

/** What a worker would send now. */
function firings(replica: Replica, session = A) {
  const { due, date } = replica.work(session, 0);
  return due.map((one) => ({ name: one.name, queue: "q", revision: one.revision, slots: slotsToFire(one, date) }));
}

function runFor(replica: Replica, ms: number, stepMs: number) {
  for (let passed = 0; passed < ms; passed += stepMs) {
    replica.advance(stepMs);
    for (const input of firings(replica)) assert.is(replica.run("fire", input), true);
  }
}

const slotsOf = (replica: Replica) =>
  replica.ask("list", { queue: "q" }).jobs.map(({ slot }) => new Date(slot).toISOString().slice(5, 16));

test("restarts do not duplicate a schedule, and do not move its next slot", () => {
  const replica = new Replica();
  const nextAt = declare(replica, { cron: "0 * * * *" });
  replica.advance(HOUR + 1000);
  for (let restart = 0; restart < 3; restart++)
    assert.is(declare(replica, { cron: "0 * * * *", data: restart }), nextAt);
  runFor(replica, MINUTE, 1000);
  assert.equal(slotsOf(replica), ["01-01T01:00"]);
  assert.equal([replica.ask("schedules").items.length, replica.work(A, 1).jobs[0].data], [1, 2]);
});

test("a schedule goes on although its jobs fail, are cancelled or are lost with a worker", () => {
  const replica = new Replica();
  declare(replica, { everyMs: MINUTE, attempts: 1 });
  const ends = [
    (job) => replica.work(B, 0, [failed(job)]),
    ({ id }) => replica.run("cancel", { queue: "q", id }),
    () => replica.endSession(B),
  ];
  for (const end of ends) {
    runFor(replica, MINUTE, MINUTE);
    end(replica.work(B, 1).jobs[0]);
  }
  runFor(replica, MINUTE, MINUTE);
  assert.equal(slotsOf(replica).sort(), ["01-01T00:01", "01-01T00:02", "01-01T00:03", "01-01T00:04"]);
});

test("a daily run is neither doubled nor dropped when daylight saving time ends or begins", () => {
  for (const [from, expected] of [
    ["2030-10-26T00:00Z", ["10-26T00:30", "10-27T00:30", "10-28T01:30"]],
    ["2030-03-30T00:00Z", ["03-30T01:30", "03-31T01:00", "04-01T00:30"]],
  ] as const) {
    const replica = Object.assign(new Replica(), { date: Date.parse(from) });
    const spec = { cron: "30 2 * * *", timeZone: "Europe/Paris" };
    for (let hour = 0; hour < 72; hour++) {
      declare(replica, spec);
      runFor(replica, HOUR, 30 * MINUTE);
    }
    assert.equal(slotsOf(replica), expected);
  }
});

test("of two workers that are told of a slot, only the first fires it", () => {
  const replica = new Replica();
  declare(replica, { cron: "* * * * *" });
  for (const session of [A, B]) replica.work(session, 0);
  replica.advance(MINUTE);
  const [first] = firings(replica, A);
  replica.advance(FIRE_TIMEOUT_MS);
  const [second] = firings(replica, B);
  assert.equal([replica.run("fire", first), replica.run("fire", second)], [true, false]);
  replica.advance(MINUTE);
  assert.is(replica.run("fire", second), false, "nor can the late call fire the next slot");
});

for (const timing of [{ cron: "0 * * * *" }, { everyMs: HOUR }]) {
  test(`after a gap in ${JSON.stringify(timing)}, once adds one job and skip adds none`, () => {
    for (const [missed, gapMs, expected] of [
      ["once", 500 * 24 * HOUR + 5 * MINUTE, ["05-16T00:00", "05-16T01:00"]],
      ["skip", 500 * 24 * HOUR + 5 * MINUTE, ["05-16T01:00"]],
      ["skip", HOUR + 2 * MINUTE, ["01-01T02:00"]],
      ["skip", HOUR + 30_000, ["01-01T01:00", "01-01T02:00"]],
    ] as const) {
      const replica = new Replica();
      declare(replica, { ...timing, missed });
      replica.advance(gapMs);
      assert.ok(replica.ask("queues").items[0].oldestDueMs >= 30_000, "an unfired slot counts as due");
      runFor(replica, HOUR, 30_000);
      assert.equal(slotsOf(replica), expected, `${missed} after ${gapMs} ms`);
    }
  });
}

test("slots that were computed before an outage do not add a second job for the gap", () => {
  const replica = new Replica();
  declare(replica, { cron: "* * * * *" });
  replica.advance(MINUTE);
  const [stale] = firings(replica);
  replica.advance(HOUR);
  assert.is(replica.run("fire", stale), false);
  runFor(replica, 1000, 1000);
  assert.equal(slotsOf(replica), ["01-01T01:01"]);
});

test("a date that steps back repeats no slot, even with a new timing and the job deleted", () => {
  const replica = new Replica();
  declare(replica, { everyMs: MINUTE });
  runFor(replica, MINUTE, MINUTE);
  const [{ id }] = replica.ask("list", { queue: "q" }).jobs;
  for (const name of ["cancel", "remove"]) replica.run(name, { queue: "q", id });
  replica.advance(-30_000);
  declare(replica, { cron: "* * * * *" });
  runFor(replica, 90_000, 10_000);
  assert.equal(slotsOf(replica), ["01-01T00:02"]);
});

test("a schedule is changed or deleted only by a call that names its queue", () => {
  const replica = new Replica();
  declare(replica, { everyMs: MINUTE });
  const isConflict = (error) => error.code === "ScheduleChanged";
  const input = { name: "s", queue: "mine", everyMs: HOUR };
  assert.throws(() => replica.run("schedule", input), isConflict);
  assert.throws(() => replica.run("schedule", { ...input, replaces: "mine" }), isConflict);
  assert.throws(() => replica.run("schedule", { ...input, replaces: "q", fits: true, data: "more" }), isConflict);
  assert.is(replica.run("unschedule", { name: "s", queue: "mine" }), false);
  assert.is(replica.ask("getSchedule", "s", (queue) => queue === "mine").schedule, undefined);
  assert.is(replica.run("unschedule", { name: "s", queue: "q" }), true);
  assert.equal([replica.ask("queues").items, replica.deadline], [[], undefined]);
});

test.run();
