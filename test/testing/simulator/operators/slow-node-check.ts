/**
 * After the faults, makes one node's disk slow under steady writes. Rule 30 requires that the node leaves the view and
 * stays out. The end of the run then checks that it returns.
 * @module
 */

import { startCore } from "../../../../src/kernel/client/core.ts";
import type { Core } from "../../../../src/kernel/rsm/core.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import type { Operator } from "../../../../src/testing/simulator/simulation.ts";
import type { SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";
import { FAST_DISK } from "../../../../src/testing/simulator/world/disk.ts";
import { Host } from "../../../../src/testing/simulator/world/process.ts";
import { sleeper } from "../../../../src/testing/simulator/world/sim-client.ts";
import type { CampaignPlan } from "../plan.ts";

export const slowNodes: Rule = {
  number: 30,
  statement:
    "Under steady writes, a node with a slow disk leaves the view and stays out, if the view can do without it.",
  watch: () => ({}),
};

const CHECK_CHANCE = 0.1;
const SYNC_MS = 50;
/** In `suspectMs`. It exceeds the quiet period, so a node that is readmitted without keeping pace shows. */
const STAYS_OUT_FOR = 24;

export function slowNodeCheck(cluster: SimCluster, { options, distance, work }: CampaignPlan): Operator {
  const { world, network, nodes, oracle } = cluster;
  const random = world.random.fork("slow node");
  const writer = new Host(world, "writer", { promises: true });
  // Opening and ending a session appends entries that no workload's checks care about.
  const write = (): void =>
    void writer.start(async (environment) => {
      const access = { cluster: nodes.map(({ url }) => url), environment, transport: network.transport(environment) };
      for (;;) {
        const core = startCore({ ...access, services: CLIENT_SERVICES, machines: [], sessionTtlMs: 1000 });
        await core.openSession().catch(() => {});
        await core.close();
        await sleeper(environment)(SYNC_MS);
      }
    });
  const cores = (): Core[] => nodes.flatMap(({ core }) => (core === undefined ? [] : [core as unknown as Core]));
  const isUniform = (): boolean => new Set(nodes.map(({ build }) => build)).size === 1;
  return {
    start() {},
    async finish(until) {
      const canSpareOne = nodes.length >= 3 && options.minCopies === 2;
      if (!canSpareOne || distance > 0 || work === "calls" || !random.chance(CHECK_CHANCE)) return;
      if (!(await until(() => cluster.isComplete && cluster.isMembershipRestored)) || !isUniform()) return;
      const victim = random.pick(nodes);
      const isOut = (): boolean =>
        !oracle.facts.chosen.get(oracle.facts.newestChosen)?.members.some(({ id }) => id === victim.id);
      const isDemoted = (): boolean =>
        isOut() && cores().some((core) => core.status().slow?.some(({ id }) => id === victim.id));
      world.trace.count("slow node checked");
      victim.disk.latency = { ...FAST_DISK, sync: { min: SYNC_MS, max: SYNC_MS } };
      write();
      if (!(await until(isDemoted)))
        cluster.violated(30, `${victim.id} is slow and stays a member: ${cluster.views()}`);
      const end = world.now + STAYS_OUT_FOR * options.suspectMs;
      await until(() => world.now >= end || !isOut());
      if (!isOut()) cluster.violated(30, `${victim.id} is admitted again while it is slow`);
      writer.die("kill");
      victim.disk.latency = FAST_DISK;
    },
  };
}
