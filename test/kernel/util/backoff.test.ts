import { test } from "uvu";
import * as assert from "uvu/assert";
import { backoffMs } from "../../../src/kernel/util/backoff.ts";

test("the wait doubles until it reaches a bound", () => {
  const waits = (options = {}) => [0, 1, 2, 3].map((doublings) => backoffMs(10, doublings, options));
  assert.equal(waits(), [10, 20, 40, 80]);
  assert.equal(waits({ maxMs: 30 }), [10, 20, 30, 30]);
  assert.equal(waits({ maxDoublings: 1 }), [10, 20, 20, 20]);
  assert.ok(Number.isFinite(backoffMs(10, 5000)));
});

test("jitter shortens the bounded wait by at most half", () => {
  assert.is(backoffMs(10, 9, { maxMs: 100, jitter: 0 }), 50);
  assert.is(backoffMs(10, 9, { maxMs: 100, jitter: 0.5 }), 75);
});

test.run();
