// The law: a deadline that is a date is named in a warning and in `status` before that date passes, and no other is.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { fc, WITH_ERROR } from "../../harness/properties.ts";
import { drain, hostAt } from "./support.ts";

const DAY = 86_400_000;
const YEAR = 365 * DAY;
const FIRST_DATE = Date.UTC(2027, 0, 9);

const alarmBy = (hook: string) =>
  defineMachine({
    name: "alarm",
    version: 1,
    calendar: true,
    init: () => ({ due: undefined }),
    commands: { set: command(v.any(), (state, due) => void (state.due = due)) },
    [hook]: (state) => state.due,
    tick: (state) => void (state.due = undefined),
  });

function hostWith(hook: string, due: unknown, now = 1000) {
  const host = Object.assign(hostAt(alarmBy(hook)), { now, calendarOffset: FIRST_DATE });
  host.value("alarm", "set", due);
  return host;
}

const notesOf = (host) => host.machine.report(0, host.calendarOffset).notes;
const age = fc.integer({ min: 0, max: 20 * YEAR });

test("a date is reported once, on the day before it at the latest, also after a restore", async () => {
  const property = fc.property(age, fc.integer({ min: DAY, max: 30 * YEAR }), (now, ahead) => {
    const set = hostWith("deadline", FIRST_DATE + now + ahead, now);
    const host = hostWith("deadline", undefined, 0).restore(drain(set.machine.snapshot()));
    host.now = now + ahead - DAY;
    host.tick();
    for (let time = 0; time < 3; time++) assert.match(notesOf(host).join(), /returns a date.*calendarDeadline/);
    assert.is(host.faults.length, 1);
    host.value("alarm", "set", host.now + 1);
    assert.equal(notesOf(host), []);
  });
  await fc.assert(property, { ...WITH_ERROR, numRuns: 25 });
});

test("terms of up to fifty years, a century, and sentinels are not reported", async () => {
  const term = fc.oneof(
    fc.integer({ min: -YEAR, max: 50 * YEAR }),
    fc.constantFrom(99 * YEAR, 100 * YEAR, 8.64e15, Infinity),
  );
  const property = fc.property(age, term, (now, ms) => {
    const hosts = [hostWith("deadline", now + ms, now), hostWith("calendarDeadline", FIRST_DATE + now + ms, now)];
    for (const host of hosts) assert.equal([notesOf(host), host.faults], [[], []]);
  });
  await fc.assert(property, { ...WITH_ERROR, numRuns: 30 });
});

test("a Date, a text or a bigint is reported, but no way to say that nothing is due", () => {
  for (const hook of ["deadline", "calendarDeadline"]) {
    for (const due of [new Date(FIRST_DATE), "2027-01-09", 5n])
      assert.match(
        notesOf(hostWith(hook, due)).join(),
        `${hook} of machine "alarm" is wrong: it returns something other`,
      );
    for (const due of [undefined, null, false, NaN, 0, Number.MAX_SAFE_INTEGER])
      assert.equal(notesOf(hostWith(hook, due)), []);
  }
});

test.run();
