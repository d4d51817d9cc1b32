/**
 * The real parts that the simulator runs by default: the core, the client, and the tester machine.
 * @module
 */
import { startCore } from "../client/core.ts";
import { kv } from "../kv/machine.ts";
import { kvVersion1 } from "../kv/v1.ts";
import { locks } from "../locks/machine/machine.ts";
import type { AnyMachine } from "../machine/definition.ts";
import { replicated } from "../machine/replicated.ts";
import { withSystem } from "../machine/system.ts";
import type { ReplicatedMachine } from "../protocol/machine.ts";
import { realCoreFactory } from "../replica/core-factory.ts";
import type { Parts } from "./simulation.ts";
import { added } from "./workload/added-machine.ts";
import { watchedLocks } from "./workload/lock-checks.ts";
import { TesterWorkload } from "./workload/tester.ts";
import { testerOf } from "./workload/tester-machine.ts";

export const REAL_PARTS: Parts = (plan) => {
  let watched: AnyMachine | undefined;
  // A run with upgrades takes kv and locks from version 1 to 2 with its second program.
  const builtIn = (program: number, lockMachine: AnyMachine): AnyMachine[] =>
    program === 1 && plan.newestProgram > 1 ? [lockMachine.previous!, kvVersion1] : [lockMachine, kv];
  const { addingProgram } = plan;
  const adds = (program: number): boolean => addingProgram !== undefined && program >= addingProgram;
  const testerVersion = (program: number): number => (adds(program) ? program - 1 : program);
  // The programs before the one that adds a machine also lack the system machine, as the first release does.
  const machineOf = (program: number, lockMachine: AnyMachine): ReplicatedMachine => {
    const machines = [testerOf(testerVersion(program)), ...builtIn(program, lockMachine)];
    if (addingProgram === undefined) return replicated(withSystem(machines));
    return replicated(adds(program) ? withSystem([added, ...machines]) : machines);
  };
  return {
    machine: (violated, _node, program) =>
      tryingFor(plan.trialSlices, machineOf(program, (watched ??= watchedLocks(violated)))),
    replay: () => machineOf(plan.newestProgram, locks),
    makeCoreFactory: realCoreFactory,
    connect: (transport, life, urls) =>
      startCore({
        cluster: urls,
        transport,
        environment: life,
        machines: [
          kv,
          locks,
          {
            name: "tester",
            version: plan.newestProgram === 1 ? 1 : 1 + Math.floor(life.random() * testerVersion(plan.newestProgram)),
          },
        ],
        sessionTtlMs: plan.sessionTtlMs,
      }),
    workload: (now, violated, witness) => new TesterWorkload(plan, now, violated, witness),
  };
};

/** To try whether a state can be migrated takes so many slices more, as if it were larger. */
function tryingFor(slices: number, machine: ReplicatedMachine): ReplicatedMachine {
  if (slices === 0) return machine;
  const rehearse = machine.rehearse.bind(machine);
  return Object.assign(machine, {
    *rehearse(): Generator<number, boolean> {
      for (let slice = 0; slice < slices; slice++) yield Number.POSITIVE_INFINITY;
      const trial = rehearse();
      for (;;) {
        const step = trial.next();
        if (step.done === true) return step.value;
        yield step.value;
      }
    },
  });
}
