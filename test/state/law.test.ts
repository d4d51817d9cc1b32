// The law of the built-in machines, on fixed seeds (docs/internals/contributing.md#the-state-law).
import { test } from "uvu";
import * as assert from "uvu/assert";
import { buildOf } from "./build.ts";
import { check, QUICK_RUNS } from "./check.ts";
import { Inputs } from "./inputs.ts";
import { TOUR_EVERY } from "./runs.ts";
import { SMALL_LIMITS } from "./small-limits.ts";

const LAST_SEED = QUICK_RUNS + 60 * TOUR_EVERY;

const build = await buildOf();
const inputs = new Inputs(build);

test("a restored replica equals one that never stopped, nothing throws, and nothing leaks", () => {
  for (let seed = 0; seed < QUICK_RUNS; seed++) {
    const { violation } = check(build, seed, { inputs });
    if (violation) assert.unreachable(violation);
  }
});

// Any change to the generator changes every run, so a fixed number of runs would miss a rare field by chance.
test("every call of every version has succeeded, and so has each field and variant in its last version", () => {
  for (let seed = QUICK_RUNS; seed < LAST_SEED && inputs.required.length > 0; seed += TOUR_EVERY) {
    const { violation } = check(build, seed, { inputs });
    if (violation) assert.unreachable(violation);
  }
  assert.equal(inputs.required, [], "generate these in test/state/calls");
});

test("each small limit is a constant of a machine", () => {
  assert.equal(
    Object.keys(SMALL_LIMITS).filter((name) => !build.lowered.has(name)),
    [],
  );
});

test.run();
