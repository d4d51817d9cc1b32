// The arguments of `npm run sim`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generatePlan } from "../../../src/testing/simulator/plan.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { overrideArguments, parseOptions } from "./options.ts";

test("a runtime is optional, and a fault must fit the cluster", () => {
  assert.is(parseOptions(["--runtime=bun"]).runtime, "bun");
  assert.is(parseOptions([]).runtime, undefined);
  assert.throws(() => parseOptions(["--work=calls", "--faults=newer program"]), /nothing is upgraded/);
  assert.throws(() => parseOptions(["--nodes=1", "--faults=kill,lost disk"]), /"lost disk" needs at least three/);
  assert.throws(() => parseOptions(["--runtime=rhino"]), /--runtime must be one of node, bun, deno/);
});

test("of work there is all, or calls alone", () => {
  assert.is(parseOptions([]).overrides.work, undefined);
  assert.equal(overrideArguments(parseOptions(["--work=calls"]).overrides), ["--work=calls"]);
  assert.throws(() => parseOptions(["--work=some"]), /--work must be one of calls, locks, .*not "some"/);
});

test("a fault is one that there is, and a trace is of the process that tells it", () => {
  assert.equal(parseOptions(["--faults=kill,lost fsync"]).overrides.faults, ["kill", "lost fsync"]);
  assert.throws(() => parseOptions(["--faults=constructor"]), /unknown fault "constructor"/);
  assert.throws(() => parseOptions(["--hash", "--runtime=bun"]), /run in this process/);
});

test("a fault that lasts can be asked for", () => {
  const { overrides } = parseOptions(["--nodes=3", "--lasting=stays deaf"]);
  assert.equal(overrideArguments(overrides), ["--nodes=3", "--lasting=stays deaf"]);
  assert.equal(generatePlan(new Random(1), overrides).lasting, ["stays deaf"]);
  assert.throws(() => parseOptions(["--lasting=kill"]), /--lasting must be one of stays down, /);
  assert.throws(() => parseOptions(["--work=calls", "--lasting=stays down"]), /no fault lasts/);
});

test("what would not be heeded is refused", () => {
  assert.throws(() => parseOptions(["--trace", "--json"]), /--json cannot be combined/);
  assert.throws(() => parseOptions(["--hash", "--json"]), /--json cannot be combined/);
  for (const more of ["--nodes=3", "--faults=kill", "--trace", "--hash", "--keep-going"])
    assert.throws(
      () => parseOptions(["--mutants", more]),
      new RegExp(`^--mutants takes no ${more.replace(/=.*/, "")}:`),
    );
  assert.is(parseOptions(["--mutants=promise", "--seeds=5", "--seed=1", "--workers=1", "--json"]).seeds, 5);
});

test.run();
