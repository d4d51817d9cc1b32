/**
 * A run under load. The faults meet slow handlers, migrations and disks, which checks safety. A stretch of steady load
 * without faults follows, which checks rule 40.
 * @module
 */

import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { DRIVER_LIMITS } from "../../../../src/kernel/replica/contract.ts";
import { realCoreFactory } from "../../../../src/kernel/replica/core-factory.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { viewstampJobs } from "../../../../src/services/jobs/machine/machine.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import type { Parts } from "../../../../src/testing/simulator/simulation.ts";
import type { ClientProcess, Violated, Workload } from "../../../../src/testing/simulator/workload/contract.ts";
import type { SimCluster } from "../../../../src/testing/simulator/world/cluster.ts";
import type { CampaignPlan } from "../plan.ts";
import { allRules } from "../rules/all.ts";
import { JobModel } from "../rules/jobs.ts";
import { insist } from "../workloads/jobs.ts";
import { appOf, connectWith, Sagas, SHOP_CALLS } from "./calls.ts";
import { PLAYS } from "./events.ts";
import { LOAD_KINDS, type LoadPlan, loadPlan } from "./plan.ts";
import { shopOf } from "./shop.ts";
import { Stretch } from "./stretch.ts";

const CALLS_PER_LANE = 8;
/** The model of jobs knows no undoing. `Sagas` checks the jobs of these runs. */
const JOB_RULES = new JobModel().rules().map(({ number }) => number);

export function loadParts(plan: CampaignPlan): Parts {
  const load = loadPlan(plan);
  let cluster: SimCluster;
  const machineOf = (build: number, block: (ms: number) => void) =>
    replicated(withSystem([shopOf(build, block, load.migrateMs), locks, kv, viewstampJobs]));
  return {
    machine: (_, id, build) => machineOf(build, (ms) => cluster.node(id).host.proc?.block(ms)),
    replay: () => machineOf(plan.newestBuild + 1, () => {}),
    makeCoreFactory: realCoreFactory,
    limits: { ...DRIVER_LIMITS, sliceMs: 0 },
    connect: connectWith(plan.sessionTtlMs),
    workload: (_, violated) => duringFaults(load, violated),
    rules(constructed) {
      cluster = constructed;
      return allRules(undefined, undefined, undefined, (id) => cluster.node(id).host).map((rule) =>
        JOB_RULES.includes(rule.number) ? { ...rule, watch: () => ({}) } : rule,
      );
    },
    operators() {
      const stretch = new Stretch(cluster, plan, load);
      // On the slowest disks, the bootstrap alone would outlast the faults.
      const start = () =>
        void cluster.world.after(
          plan.startMs + plan.faultPhaseMs / 4,
          () => cluster.faults.healed || stretch.slowDisks(),
        );
      return [{ start, finish: () => stretch.run(PLAYS[load.event]) }];
    },
  };
}

function duringFaults({ handlerMs }: LoadPlan, violated: Violated): Workload {
  const sagas = new Sagas(violated);
  let answered = 0;

  async function lane(client: ClientProcess, kind: (typeof LOAD_KINDS)[number]): Promise<void> {
    for (let call = 0; call < CALLS_PER_LANE; call++) {
      await insist(client, () =>
        SHOP_CALLS[kind](client.core, { key: `${client.random.integer(0, 9)}`, ms: handlerMs }),
      );
      answered++;
      await client.sleep(client.random.pick([0, 0, 1000]));
    }
  }

  async function saga(client: ClientProcess): Promise<void> {
    const app = appOf(client.core);
    const name = `saga${client.number}`;
    const worker = sagas.work(app, name);
    await insist(client, () => sagas.run(app, name, name));
    await worker.close();
  }

  return {
    isDone: true,
    // Failed jobs are retained until a deadline that no run reaches.
    ticks: true,
    get answered() {
      return answered;
    },
    begin: (client) => [...LOAD_KINDS.map((kind) => lane(client, kind)), saga(client)],
    probe: (client) => insist(client, async () => void (await SHOP_CALLS.commands(client.core, { key: "probe" }))),
    died() {},
    judge() {},
    open: () => "the clients do not finish",
  };
}
