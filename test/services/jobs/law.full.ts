// A longer run of the laws of replay and undo than law.test.ts makes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkLaw, withoutStacks } from "./law/check.ts";
import { checkSagas } from "./law/sagas.ts";

const CAMPAIGN = { firstSeed: 1, handlers: 1000, exhaustiveEvery: 20 };

test("sleeps, waits and crashes are invisible to a handler whose effects are in steps", async () => {
  const { violations } = await checkLaw({ ...CAMPAIGN, maxViolations: 1 });
  assert.is(violations.length, 0, violations[0]);
});

test("a job ends done with nothing undone, or with each recorded step undone, newest first", async () => {
  using _ = withoutStacks();
  const { violation } = await checkSagas(CAMPAIGN);
  assert.ok(violation === undefined, violation);
});

test.run();
