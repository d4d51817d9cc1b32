import { test } from "uvu";
import * as assert from "uvu/assert";
import { isTransient, retryDelayMs } from "../../../src/kernel/client/retry.ts";
import { MachineError, ViewstampError } from "../../../src/kernel/protocol/errors.ts";

test("a caller's exceptions override the table in both directions", () => {
  const errors = (["Timeout", "Closed", "Busy", "Forbidden"] as const).map((code) => new ViewstampError(code, ""));
  const verdicts = (exceptions = {}) => errors.map((error) => isTransient(error, exceptions));
  assert.equal(verdicts(), [true, false, true, false]);
  assert.equal(verdicts({ Timeout: false, Closed: true }), [false, true, true, false]);
});

test("a machine's refusal and an unknown code are never transient", () => {
  assert.is(isTransient(new MachineError("Busy")), false);
  assert.is(isTransient(new ViewstampError("toString" as never, "")), false);
});

test("the delay doubles up to 5 s, and jitter can halve it", () => {
  const delays = (jitter: number) => [0, 1, 5000].map((retries) => retryDelayMs({ random: () => jitter }, retries));
  assert.equal(delays(1), [100, 200, 5000]);
  assert.equal(delays(0), [50, 100, 2500]);
});

test.run();
