// Cron expressions across changes of offset, and the refusal of times that can be read in two ways.
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { firstSlot, slotsToFire } from "../../../src/services/jobs/client/slots.ts";
import { namesHour } from "../../../src/services/jobs/client/timings.ts";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";

const HOUR = 3_600_000;

/** The slots that workers fire on time, if they take turns and each reads the zone as the next of `zones`. */
function fired(cron: string, zones: string[], from: string, count: number): number[] {
  const slots = [firstSlot({ cron, timeZone: zones[0] }, Date.parse(from))];
  while (slots.length < count) {
    const [nextAt, timeZone] = [slots.at(-1)!, zones[slots.length % zones.length]];
    slots.push(slotsToFire({ name: "s", revision: 0, cron, timeZone, nextAt }, nextAt)[1]!);
  }
  return slots;
}

const gaps = (slots: number[]) => slots.slice(1).map((slot, index) => (slot - slots[index]!) / HOUR);

test("a list of times is neither doubled nor dropped by daylight saving time", () => {
  assert.equal(gaps(fired("30 2,14 * * *", ["Europe/Paris"], "2030-10-26T12:00Z", 4)), [12, 13, 12]);
  assert.equal(gaps(fired("30 2,14 * * *", ["Europe/Paris"], "2030-03-30T12:00Z", 4)), [11.5, 11.5, 12]);
  assert.equal(gaps(fired("30 1-4 * * *", ["Europe/Paris"], "2030-10-26T12:00Z", 4)), [1, 2, 1]);
  assert.equal(gaps(fired("30 1-4 * * *", ["Europe/Paris"], "2030-03-30T12:00Z", 4)), [0.5, 0.5, 1]);
});

test("an interval keeps its pace through daylight saving time", () => {
  for (const from of ["2030-10-26T23:00Z", "2030-03-30T23:00Z"])
    assert.equal(gaps(fired("*/30 * * * *", ["Europe/Paris"], from, 9)), Array(8).fill(0.5));
});

test("workers that disagree about a zone's offset fire each slot once", () => {
  const zones = ["Etc/GMT+7", "Etc/GMT+8"];
  assert.equal(gaps(fired("0 9 * * *", zones, "2030-01-01T00:00Z", 5)), [25, 23, 25, 23]);
  assert.equal(gaps(fired("0 9,21 * * *", zones, "2030-01-01T00:00Z", 4)), [13, 11, 13]);
  assert.equal(gaps(fired("0 * * * *", zones, "2030-01-01T00:00Z", 4)), [1, 1, 1]);
});

test("a timing that can be read in two ways is refused, and its clear forms are accepted", async () => {
  await using app = await openTest();
  const declare = (cron, timeZone = "UTC") => app.jobs.schedule("s", { queue: "q", cron, timeZone });
  for (const [cron, zone, remedy] of [
    ["0 9 * * ? *", "UTC", "drop the year"],
    ["0 9 ? * 2", "UTC", "by name"],
    ["0 9 1-7 * MON", "UTC", '"+MON"'],
    ["0 9 1,15 * MON", "UTC", "two schedules"],
    ...["EST", "Etc/GMT+5"].map((zone) => ["0 9 * * *", zone, "name a place"]),
    // Bun's engine has no such zone.
    ["0 9 * * *", "BST", "Bun" in globalThis ? "an IANA time zone such as" : "name a place"],
  ]) {
    assert.match((await rejection(declare(cron, zone), "InvalidOptions")).message, remedy);
    await rejection(app.jobs.setSchedules("q", { s: { cron, timeZone: zone } }), "InvalidOptions");
  }
  assert.equal(await app.jobs.schedules(), []);
  for (const cron of ["0 0 9 * * ?", "0 9 ? * MON", "0 9 1-7 * *", "0 9 * * MON#1", "0 9 1-7 * +MON", "0 9 1-7 * ?"])
    await declare(cron);
  for (const zone of ["Europe/London", "GMT", "CET", "Etc/UTC"]) await declare("0 9 * * *", zone);
});

test("a date in seconds is refused by each call that takes one", async () => {
  await using app = await openTest({ now: new Date("2030-01-01T00:00Z") });
  const at = 1_900_000_000;
  await app.jobs.add("q", null, { id: "later", at: at * 1000 });
  for (const call of [
    () => app.jobs.add("q", null, { at }),
    () => app.jobs.addMany("q", [{ data: 1 }, { data: 2, at }]),
    () => app.jobs.reschedule("q", "later", { at }),
    () => app.commit({ writes: [{ key: "k", value: "v" }], jobs: [{ queue: "q", data: null, at }] }),
  ])
    assert.match((await rejection(call(), "InvalidInput")).message, "multiply seconds by 1000");
  app.jobs.work("parents", (job) => job.child("child", "q", null, { at }));
  const { id } = await app.jobs.add("parents", null, { attempts: 1 });
  assert.match((await rejection(app.jobs.result("parents", id))).message, "multiply seconds by 1000");
  assert.equal(
    (await app.jobs.list("q")).jobs.map((job) => [job.id, job.state]),
    [["later", "delayed"]],
  );
  assert.is(await app.kv.get("k"), undefined);
});

test("a clock that a test has set to 1970 takes dates of 1970", async () => {
  await using app = await openTest({ now: 1e9 });
  await app.jobs.add("q", null, { at: 2e9 });
  assert.is((await app.jobs.counts("q")).delayed, 1);
});

test("an hour is named by a number, a list, a range or a nickname, but not by an interval", () => {
  const named = ["0 8 * * *", " 0  0 8,20 * * MON ", "*/5 9-17 * * *", "0 1-23/2 * * *", "@daily", "@weekly"];
  const others = ["8 * * * *", "0 8 * * * *", "0 */2 * * *", "0 0 ? * * *", "@hourly"];
  assert.equal([...named, ...others].filter(namesHour), named);
});

test.run();
