// The first of the seeds that fixed-seeds.full.ts runs.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { passSeeds } from "./seeds.ts";
import { runsFrom } from "./workers.ts";

test("two fixed seeds find nothing, and calls were answered", async () => {
  const { seeds, calls } = await passSeeds(runsFrom(1, 2, {}));
  assert.is(seeds, 2);
  assert.ok(calls > seeds, `${calls} calls were answered`);
});

test.run();
