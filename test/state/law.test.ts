// The law of the built-in machines, on fixed seeds (docs/internals/contributing.md#the-state-law).
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sample } from "../harness/seeds.ts";
import { buildOf } from "./build.ts";
import { check } from "./check.ts";
import { SMALL_LIMITS } from "./small-limits.ts";

const build = await buildOf();

test("a restored replica equals one that never stopped, nothing throws, and nothing leaks", () => {
  for (let seed = 0; seed < sample(8, 48); seed++) {
    const { violation } = check(build, seed);
    if (violation) assert.unreachable(violation);
  }
});

test("each small limit is a constant of a machine", () => {
  assert.equal(
    Object.keys(SMALL_LIMITS).filter((name) => !build.lowered.has(name)),
    [],
  );
});

test.run();
