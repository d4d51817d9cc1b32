// The driver of the storage's generators.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { call, run, type Steps } from "../../../src/kernel/storage/steps.ts";

function outcomesOf(steps: Steps<unknown>) {
  const outcomes: unknown[][] = [];
  run(steps, (...outcome) => outcomes.push(outcome));
  return outcomes;
}

test("a long chain of steps that complete at once does not overflow the stack", () => {
  function* count() {
    let sum = 0;
    for (let step = 0; step < 200_000; step++) sum += yield* call<number>((done) => done(undefined, 1));
    return sum;
  }
  assert.equal(outcomesOf(count()), [[undefined, 200_000]]);
});

test("steps resume within the callback, and only once for each call", () => {
  const pending = [];
  function* two() {
    return [yield* call((done) => pending.push(done)), yield* call((done) => pending.push(done))];
  }
  const outcomes = outcomesOf(two());
  pending[0](undefined, "a");
  pending[0](undefined, "again");
  assert.equal(outcomes, []);
  pending[1](undefined, "b");
  assert.equal(outcomes, [[undefined, ["a", "b"]]]);
});

test("what a call reports or throws is thrown at its line, and ends the run unchanged", () => {
  const error = new Error("no");
  const throwing = () => {
    throw error;
  };
  for (const operation of [(done) => done(error), throwing]) {
    let isCleanedUp = false;
    function* failing() {
      try {
        yield operation;
      } finally {
        isCleanedUp = true;
      }
    }
    const [[reported]] = outcomesOf(failing());
    assert.is(reported, error);
    assert.ok(isCleanedUp);
  }
});

test("an exception of the final callback reaches the caller, and is not reported to that callback", () => {
  let calls = 0;
  const done = () => {
    calls++;
    throw new Error("of the caller");
  };
  assert.throws(
    () =>
      run(
        call((ended) => ended(undefined)),
        done,
      ),
    /of the caller/,
  );
  assert.is(calls, 1);
});

test.run();
