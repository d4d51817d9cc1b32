// A slot that is due survives an edit of its schedule, and counts as waiting.
import { Cron } from "croner";
import * as assert from "uvu/assert";
import { openTest } from "../../../src/entry/testing.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { test } from "../../harness/virtual-time.ts";

for (const [edit, expected] of [
  [{ cron: "0 9 * * MON-FRI" }, ["09:00"]],
  [{ cron: "0 9,20 * * *" }, ["09:00", "20:00"]],
  [{ cron: "0 9 * * MON-FRI", missed: "skip" }, []],
  [{ cron: "1 9 * * *" }, ["09:01"]],
  [{ cron: "0 9 * * TUE" }, ["09:00"]],
  [{ cron: "0 10 * * *" }, ["09:00", "10:00"]],
  [{ cron: "0 8 * * *" }, ["09:00"]],
  [{ everyMs: 43_200_000, timeZone: undefined }, ["09:00", "12:00"]],
] as const)
  test(`after a change to ${JSON.stringify(edit)}, Monday has the slots [${expected}]`, async () => {
    await using app = await openTest({ now: new Date("2030-01-07T08:58Z") });
    const slots: string[] = [];
    await app.jobs.schedule("s", { queue: "q", timeZone: "UTC", cron: "0 9 * * *" });
    await app.advance(4 * 60_000);
    for (let n = 0; n < 2; n++) await app.jobs.schedule("s", { queue: "q", timeZone: "UTC", ...edit });
    app.jobs.work("q", ({ slot }) => void slots.push(new Date(slot!).toISOString().slice(11, 16)));
    await app.advance(12 * 3_600_000);
    assert.equal(slots, expected);
  });

test("with skip, a slot that was missed before an edit does not cost the next one", async () => {
  await using app = await openTest({ now: new Date("2030-01-07T08:54Z") });
  const slots: string[] = [];
  await app.jobs.schedule("s", { queue: "q", timeZone: "UTC", missed: "skip", cron: "* * * * *" });
  await app.advance(348_000);
  await app.jobs.schedule("s", { queue: "q", timeZone: "UTC", missed: "skip", cron: "*/5 * * * *" });
  await app.advance(18_000);
  app.jobs.work("q", ({ slot }) => void slots.push(new Date(slot!).toISOString().slice(11, 16)));
  await app.advance(60_000);
  assert.equal(slots, ["09:00"]);
});

test("an edit catches up exactly if the old timing has a slot that is overdue", async () => {
  const start = Date.parse("2030-01-07T00:30Z");
  const random = new SeededRandom(1);
  const someHours = () => [1, 2, 3, 4, 5, 6, 7, 8].filter((hour) => hour === 8 || random.next() < 0.4);
  const cronOf = (hours) => ({ cron: `0 ${hours} * * *`, timeZone: "UTC" });
  for (let round = 0; round < 40; round++) {
    const isInterval = round % 4 === 0;
    const [before, after] = [isInterval ? [2, 4, 6, 8] : someHours(), someHours()];
    const downHours = Math.floor(random.next() * 8);
    await using app = await openTest({ now: start });
    await app.jobs.schedule("s", { queue: "q", ...(isInterval ? { everyMs: 7_200_000 } : cronOf(before)) });
    await app.advance(downHours * 3_600_000);
    await app.jobs.schedule("s", { queue: "q", ...cronOf(after) });
    const hours: number[] = [];
    const isOwed = before[0] <= downHours;
    assert.is((await app.jobs.counts("q")).waiting, Number(isOwed));
    app.jobs.work("q", ({ slot }) => void hours.push(new Date(slot!).getUTCHours()));
    await app.advance(60_000);
    const past = after.filter((hour) => hour <= downHours);
    const expected = isOwed ? [Math.max(before[0], ...past)] : [];
    assert.equal(hours, expected, `from ${before} to ${after}, after ${downHours} hours`);
  }
});

test("an edit computes few slots, however long two timings have taken turns", async () => {
  await using app = await openTest({ now: new Date("2030-01-07T00:00Z") });
  await app.jobs.schedule("s", { queue: "q", cron: "*/5 * * * *" });
  await app.advance(9 * 3_600_000);
  const { nextRun } = Cron.prototype;
  let computed = 0;
  Cron.prototype.nextRun = function (date) {
    computed++;
    return nextRun.call(this, date);
  };
  try {
    await app.jobs.schedule("s", { queue: "q", cron: "2-59/5 * * * *" });
  } finally {
    Cron.prototype.nextRun = nextRun;
  }
  assert.ok(computed > 0 && computed <= 10, `${computed} slots`);
});

test.run();
