// Nothing acknowledged changes in a deploy of generated edits, and an orderly deploy fails no call.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SEED, sample } from "../../../harness/seeds.ts";
import { deploy } from "./deploy.ts";

test("generated edits are deployed with stops, kills and rollbacks", async () => {
  const seen = new Set<string>();
  for (let seed = SEED; seed < SEED + sample(15, 400); seed++) {
    const { failure, kinds } = await deploy(seed);
    assert.is(failure, undefined, failure);
    for (const kind of kinds) seen.add(kind);
  }
  for (const kind of ["orderly", "any order", "only old nodes execute", "path divergenceRepaired"])
    assert.ok(seen.has(kind), `no seed had: ${kind}`);
});

test("an old primary that reports the unchecked last moments does not hold up the deploy", async () => {
  assert.is((await deploy(820_006)).failure, undefined);
});

test("a node that restarts before its repair does not hold up the deploy", async () => {
  assert.is((await deploy(330)).failure, undefined);
});

test("a deploy refuses a new field by name, a new field inside a stored object, and a renamed table", async () => {
  const seeds = { "new field by name refused": 88, "nested field refused": 541, "renamed table refused": 986 };
  for (const [kind, seed] of Object.entries(seeds)) {
    const { failure, kinds } = await deploy(seed);
    assert.equal([failure, kinds.has(kind)], [undefined, true], kind);
  }
});

test.run();
