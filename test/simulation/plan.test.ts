// What a seed draws fits what clients ask for.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { drawPlan, type PlanWishes } from "../../src/simulator/plan.ts";
import { KvCalls } from "../../src/simulator/workload/kv-calls.ts";
import { Random } from "../../src/simulator/world/random.ts";

const MANY: PlanWishes = { clients: 40 };
const SEEDS = Array.from({ length: 200 }, (_, seed) => seed);

function mostKvKeys(wishes: PlanWishes): number {
  return Math.max(...SEEDS.map((seed) => drawPlan(new Random(seed), wishes).load.kvKeys ?? 0));
}

test("the kv machine has more keys where more clients call it, and else those that old seeds had", () => {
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

test.run();
