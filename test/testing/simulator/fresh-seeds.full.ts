import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing } from "./coverage.ts";
import { passFresh } from "./seeds.ts";

test("2,000 fresh seeds find nothing, and meet every fault and rare path", async () => {
  assert.equal(missing(await passFresh(2000, 300)), []);
});

test.run();
