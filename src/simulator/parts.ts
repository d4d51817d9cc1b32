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
import type { ReplicatedMachine } from "../protocol/machine.ts";
import { realBrain } from "../replica/core-factory.ts";
import type { Parts } from "./simulation.ts";
import { watchedLocks } from "./workload/lock-checks.ts";
import { TesterWorkload } from "./workload/tester.ts";
import { testerOf } from "./workload/tester-machine.ts";

export const REAL_PARTS: Parts = (plan) => {
  let watched: AnyMachine | undefined;
  // A run with upgrades takes kv from version 1 to 2 with its second program.
  const kvOf = (program: number): AnyMachine => (program === 1 && plan.newestProgram > 1 ? kvVersion1 : kv);
  return {
    machine: (violated, _node, program) =>
      tryingFor(plan.trialSlices, replicated([testerOf(program), (watched ??= watchedLocks(violated)), kvOf(program)])),
    replay: () => replicated([testerOf(plan.newestProgram), locks, kv]),
    makeBrain: realBrain,
    connect: (transport, life, urls) =>
      startCore({
        cluster: urls,
        transport,
        environment: life,
        machines: [
          kv,
          { name: "locks", version: locks.version },
          {
            name: "tester",
            version: plan.newestProgram === 1 ? 1 : 1 + Math.floor(life.random() * plan.newestProgram),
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
