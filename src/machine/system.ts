/**
 * The machine that every replica has beside the user's. Its version is the cluster's feature level: like any machine, it
 * runs a version only after every member has durably promised to. See docs/internals/machine-upgrades.md.
 * @module
 */
import { SYSTEM_MACHINE } from "../protocol/machine-versions.ts";
import { defineMachine } from "./define.ts";
import type { AnyMachine } from "./definition.ts";
import { GatewayState, restoration, slicesOf } from "./gateway/state.ts";
import { checkMachines } from "./replicated.ts";

export const system: AnyMachine = /* @__PURE__ */ renamed(
  /* @__PURE__ */ defineMachine({
    name: "system",
    version: 1,
    init: () => new GatewayState(),
    // The gateway executes the commands and ticks, because they involve other machines.
    commands: {},
    deadline: (state) => state.next?.[0],
    tick: () => {},
    snapshot: slicesOf,
    restore: restoration,
  }),
);

/** The machines of a replica: the given ones and the system machine. */
export function withSystem(machines: AnyMachine | readonly AnyMachine[]): readonly AnyMachine[] {
  return [...checkMachines(machines), system];
}

/** `defineMachine` refuses the reserved name, so that no user can take it. */
function renamed(machine: AnyMachine): AnyMachine {
  const { previous } = machine;
  return Object.freeze({ ...machine, name: SYSTEM_MACHINE, ...(previous && { previous: renamed(previous) }) });
}
