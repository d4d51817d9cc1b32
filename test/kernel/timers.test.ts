// The real timers take any delay without a warning of the runtime.
import process from "node:process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { systemClock, wait } from "../../src/kernel/time/clock.ts";

test("a delay in the past ends at once, one beyond the runtime's range does not, and neither warns", async () => {
  const events: string[] = [];
  const onWarning = ({ name }: Error) => events.push(name);
  process.on("warning", onWarning);
  const far = [2 ** 31, Infinity].map((ms) => systemClock.setTimer(ms, () => events.push(`${ms} ms have passed`)));
  for (const ms of [-1, -0.5, -Infinity, Number.NaN, 2]) await wait(ms);
  for (const timer of far) timer.cancel();
  process.off("warning", onWarning);
  assert.equal(events, []);
});

test.run();
