// The generated plan of the register workload scales with the number of clients.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { type CampaignOverrides, campaignPlan } from "./plan.ts";
import { KvCalls } from "./workloads/kv-calls.ts";
import { generateRegisterPlan } from "./workloads/registers.ts";

const MANY: CampaignOverrides = { clients: 40 };
const SEEDS = Array.from({ length: 200 }, (_, seed) => seed);

function mostKvKeys(overrides: CampaignOverrides): number {
  return Math.max(...SEEDS.map((seed) => generateRegisterPlan(new Random(seed), campaignPlan(seed, overrides)).kvKeys));
}

test("the kv machine has more keys where more clients call it", () => {
  assert.is(mostKvKeys({}), 6);
  assert.ok(mostKvKeys(MANY) > 50);
  assert.equal(KvCalls.keys(), ["kv1", "kv2", "kv3", "kv4", "kv5", "kv6"]);
});

test("its keys are in the order of pages, however many there are", () => {
  for (const count of [9, 10, 133]) {
    const keys = KvCalls.keys(count);
    assert.is(new Set(keys).size, count);
    assert.equal([...keys].sort(), keys);
  }
});

test("about half of the seeds from the clock guard against edits, and no pinned seed does", () => {
  const guarded = (first) => SEEDS.filter((seed) => campaignPlan(first + seed).options.guardsEdits).length;
  assert.is(guarded(0), 0);
  assert.ok(Math.abs(guarded(1_798_600_000_000_000) - SEEDS.length / 2) < 30);
});

test.run();
