// The plans that `simulate` generates must suit any machine and the requested faults.

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { generatePlan, type Plan, type PlanOverrides } from "../../../src/testing/simulator/plan.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";

const texts = v.pipe(v.string(), v.maxLength(10_000));

const page = defineMachine({
  name: "page",
  version: 1,
  init: () => ({ text: "" }),
  commands: { put: command(texts, (state, text) => void (state.text = text)) },
});

/** The first seed whose cluster has this trait, before `simulate` adjusts it. */
function seedWith(hasTrait: (plan: Plan) => boolean, overrides: PlanOverrides): number {
  for (let seed = 1; seed < 10_000; seed++)
    if (hasTrait(generatePlan(new Random(seed).fork("plan"), overrides))) return seed;
  throw new Error("no seed has this trait");
}

test("inputs may be as long as they are anywhere, in every seed", async () => {
  const report = await simulate({
    machine: page,
    firstSeed: seedWith(({ options }) => options.maxPendingBytes < 6000, { versions: 1 }),
    seeds: 1,
    rounds: 3,
    workload: ({ client }) => client.put("x".repeat(6000)),
  });
  assert.ok(report.ok, report.text);
});

test("a fault that lasts leaves enough nodes to go on, in every seed", async () => {
  const workload = ({ client }: { client: { put(text: string): Promise<void> } }): Promise<void> => client.put("x");
  const faults = ["stays down"];
  const firstSeed = seedWith(({ nodes, options }) => nodes === 3 && options.minCopies === 3, { versions: 1, faults });
  const report = await simulate({ machine: page, firstSeed, seeds: 1, rounds: 3, faults, workload });
  assert.ok(report.ok, report.text);
  assert.is(report.faults["stays down"], 1);
});

test("a machine with an older version is upgraded, also where nodes are far apart", async () => {
  const machine = defineMachine({
    name: "page",
    version: 2,
    previous: page,
    migrate: ({ text }: { text: string }) => ({ lines: text.split("\n") }),
    init: (): { lines: string[] } => ({ lines: [] }),
    commands: { put: command(texts, (state, text) => void (state.lines = text.split("\n"))) },
  });
  const report = await simulate({
    machine,
    firstSeed: seedWith(({ distance }) => distance > 0, { versions: 2 }),
    seeds: 1,
    rounds: 3,
    workload: ({ client }) => client.put("x\ny"),
    check: ({ state }) => state.lines.length > 0,
  });
  assert.ok(report.ok, report.text);
});

test("what every session has outstanding from its beginning is told to each", async () => {
  const { name, version, init, commands } = page;
  const machine = defineMachine({ name, version, init, commands, notices: () => ["welcome"] });
  const workload = ({ client }: { client: { put(text: string): Promise<void> } }): Promise<void> => client.put("x");
  const report = await simulate({ machine, seeds: 5, rounds: 5, workload });
  assert.ok(report.ok, report.text);
});

test.run();
