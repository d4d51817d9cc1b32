// The clocks of a simulated host.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulateSeed } from "../../../src/testing/simulator/simulation.ts";
import { Host } from "../../../src/testing/simulator/world/process.ts";
import { World } from "../../../src/testing/simulator/world/world.ts";
import { realParts } from "./parts.ts";
import { campaignPlan } from "./plan.ts";

test("a machine's clock that gets another rate while it sleeps goes on from where it stood", async () => {
  const world = new World(1);
  const host = new Host(world, "a");
  host.start(() => {});
  await world.run(1000);
  const before = host.now();
  host.pause(true);
  await world.run(3000);
  host.setClockRate(1.005);
  assert.is(host.now(), before);
  await world.run(4000);
  assert.is(host.now(), before, "it still sleeps");
  host.resume();
  await world.run(5000);
  assert.ok(Math.abs(host.now() - before - 1005) < 1e-6, `${host.now() - before} ms in a second at that rate`);
});

test("a run waits for the jobs that were scheduled while the wall clocks were ahead", async () => {
  const aheadMs = 200_000;
  const generated = campaignPlan(1, { nodes: 1, versions: 1, work: "jobs", calls: 10, faults: [] });
  const plan = { ...generated, faultPhaseMs: 2500, copies: 0, changes: 0, lasting: [] };
  const { violation, simulatedMs } = await simulateSeed(1, plan, {
    ...realParts(plan),
    operators: ({ nodes }) => nodes.map(({ host }) => ({ start: () => host.jumpWall(aheadMs) })),
  });
  assert.is(violation, undefined);
  assert.ok(simulatedMs > aheadMs, `the run took ${simulatedMs} ms`);
});

test.run();
