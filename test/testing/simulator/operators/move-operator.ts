/**
 * An operator that moves the primary while things go wrong.
 * @module
 */
import { movePrimary } from "../../../../src/kernel/client/admin/admin.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { Operator } from "../../../../src/testing/simulator/simulation.ts";
import type { SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";
import { Host } from "../../../../src/testing/simulator/world/process.ts";
import type { CampaignPlan } from "../plan.ts";

const EXPECTED: readonly string[] = ["ChangeRefused", "NoQuorum", "Timeout", "Busy", "Overloaded"];

export function moveOperator(cluster: SimCluster, plan: CampaignPlan): Operator {
  const { world, network, nodes, oracle } = cluster;
  const host = new Host(world, "mover", { promises: true });
  const random = world.random.fork("moves");
  let isFinished = false;
  const move = (): void => {
    if (isFinished || host.proc !== undefined) return;
    const id = random.pick([undefined, random.pick(nodes).id]);
    host.start((environment) => {
      const access = { cluster: nodes.map(({ url }) => url), environment, transport: network.transport(environment) };
      movePrimary({ ...access, id, timeoutMs: 1000 }).then(
        ({ vid, primary }) => {
          world.trace.count("primary moved");
          const actual = oracle.facts.chosen.get(vid)?.primary;
          if (actual !== primary)
            cluster.violated(4, `a move to ${primary} is confirmed for view ${vid}, led by ${actual}`);
          host.die("kill");
        },
        (error: unknown) => {
          if (!(error instanceof ViewstampError && EXPECTED.includes(error.code)))
            cluster.violated(15, `a move of the primary gets ${String(error)}`);
          host.die("kill");
        },
      );
    });
  };
  return {
    start() {
      const moves = plan.work === "calls" ? 0 : random.pick([0, 0, 0, 0, 0, 1, 4]);
      for (let count = 0; count < moves; count++) world.after(random.between(plan.startMs, plan.faultPhaseMs), move);
    },
    // The fault phase ends early if the clients are done, and the checks after it expect the view to stay as it is.
    async finish() {
      isFinished = true;
      host.die("kill");
    },
  };
}
