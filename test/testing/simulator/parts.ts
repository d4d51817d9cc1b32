/**
 * What a campaign runs: the real core and client, the machines, and all workloads, rules and operators.
 * @module
 */

import { startCore } from "../../../src/kernel/client/core.ts";
import type { AnyMachine } from "../../../src/kernel/machine/definitions/definition.ts";
import type { MachineHooks } from "../../../src/kernel/machine/definitions/parts.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import type { ReplicatedMachine } from "../../../src/kernel/protocol/machine.ts";
import { ROLLBACK_FLOOR } from "../../../src/kernel/protocol/release.ts";
import { realCoreFactory } from "../../../src/kernel/replica/core-factory.ts";
import { CLIENT_SERVICES } from "../../../src/services/app/services.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { JOBS_FLOOR } from "../../../src/services/jobs/machine/levels.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { kvVersion1 } from "../../../src/services/kv/v1.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import { RESTARTED_IN_UPGRADE } from "../../../src/testing/simulator/plan.ts";
import type { Parts } from "../../../src/testing/simulator/simulation.ts";
import { jobsVersion } from "../../services/jobs/versions.ts";
import { loadParts } from "./load/parts.ts";
import { BackupOperator } from "./operators/backup-operator.ts";
import { moveOperator } from "./operators/move-operator.ts";
import { RestoreCheck } from "./operators/restore-check.ts";
import { slowNodeCheck } from "./operators/slow-node-check.ts";
import type { CampaignPlan } from "./plan.ts";
import { allRules } from "./rules/all.ts";
import { clientBeliefs } from "./rules/client-beliefs.ts";
import { JobModel } from "./rules/jobs.ts";
import { LockModel } from "./rules/lock-model.ts";
import { LockWitness } from "./rules/lock-witness.ts";
import { added } from "./workloads/added-machine.ts";
import { CampaignWorkload } from "./workloads/all.ts";
import { watchedLocks } from "./workloads/locks/checked-machine.ts";
import { testerOf } from "./workloads/tester-machine.ts";

/** How many slices a migration dry run is padded with, so that a restart can interrupt it. */
const LONG_DRY_RUN_SLICES = 200;

/** The model of jobs knows no shortage, which changes their order and can fail them. */
const ASSUME_FREE_QUOTA = new JobModel().rules().map(({ number }) => number);

export function realParts(plan: CampaignPlan): Parts {
  if (plan.work === "load") return loadParts(plan);
  const model = new LockModel();
  const jobModel = new JobModel();
  const jobs = plan.hasJobs ? [viewstampJobs] : [];
  const oldJobs = jobs.map(() => jobsVersion(JOBS_FLOOR));
  let workload: CampaignWorkload;
  const dryRunSlices = plan.newestBuild > 1 && plan.faults.includes(RESTARTED_IN_UPGRADE) ? LONG_DRY_RUN_SLICES : 0;
  let watched: AnyMachine | undefined;
  // In a run with upgrades, the second build raises the feature level and the versions of `locks` and `kv`.
  const isOld = (build: number): boolean => build === 1 && plan.newestBuild > 1;
  const builtIn = (build: number, lockMachine: AnyMachine): AnyMachine[] =>
    isOld(build) ? [lockMachine.previous!, kvVersion1, ...oldJobs] : [lockMachine, kv, ...jobs];
  const { addingBuild } = plan;
  const adds = (build: number): boolean => addingBuild !== undefined && build >= addingBuild;
  const testerVersion = (build: number): number => (adds(build) ? build - 1 : build);
  // The builds before the one that adds a machine also lack the system machine, as the first release does.
  const machineOf = (build: number, lockMachine: AnyMachine, hooks?: MachineHooks): ReplicatedMachine => {
    const machines = [testerOf(testerVersion(build)), ...builtIn(build, lockMachine)];
    const level = isOld(build) ? ROLLBACK_FLOOR.featureLevel : undefined;
    if (addingBuild === undefined) return replicated(withSystem(machines, level), hooks);
    return replicated(adds(build) ? withSystem([added, ...machines]) : machines);
  };
  const parts: Parts = {
    machine: (violated, _node, build) => {
      const trace: MachineHooks["trace"] = ({ machine, where, error }) => {
        if (machine === viewstampJobs.name) violated(27, `${where} of the jobs machine throws ${error}`);
      };
      return withLongDryRun(dryRunSlices, machineOf(build, (watched ??= watchedLocks(violated)), { trace }));
    },
    replay: () => machineOf(plan.newestBuild, locks),
    makeCoreFactory: realCoreFactory,
    connect: (transport, proc, urls) =>
      startCore({
        services: CLIENT_SERVICES,
        cluster: urls,
        transport,
        environment: proc,
        machines: [
          kv,
          locks,
          ...jobs,
          {
            name: "tester",
            version: plan.newestBuild === 1 ? 1 : 1 + Math.floor(proc.random() * testerVersion(plan.newestBuild)),
          },
        ],
        sessionTtlMs: plan.sessionTtlMs,
      }),
    workload: (now, violated) =>
      (workload = new CampaignWorkload(
        { plan, now, violated, jobModel, witness: new LockWitness(model, violated) },
        model.counts,
      )),
    rules: (cluster) =>
      allRules(
        model,
        clientBeliefs(cluster, (name, inside) => workload.believed(name, inside)),
        jobModel,
        (id) => cluster.nodes.find((node) => node.id === id)?.host,
        plan.hasAgents,
      ).filter(({ number }) => plan.work !== "quota" || !ASSUME_FREE_QUOTA.includes(number)),
    operators: (cluster) => [
      moveOperator(cluster, plan),
      slowNodeCheck(cluster, plan),
      ...(plan.copies > 0
        ? [new BackupOperator(cluster, plan, new RestoreCheck(cluster, plan, parts, workload.questions))]
        : []),
    ],
  };
  return parts;
}

/** Adds slices to the migration dry run, as if the state were larger. */
function withLongDryRun(slices: number, machine: ReplicatedMachine): ReplicatedMachine {
  if (slices === 0) return machine;
  const dryRunMigration = machine.dryRunMigration.bind(machine);
  return Object.assign(machine, {
    *dryRunMigration(): Generator<number, boolean> {
      for (let slice = 0; slice < slices; slice++) yield Number.POSITIVE_INFINITY;
      const trial = dryRunMigration();
      for (;;) {
        const step = trial.next();
        if (step.done === true) return step.value;
        yield step.value;
      }
    },
  });
}
