/**
 * The machine that every replica has beside the user's. Its version is the cluster's feature level: like any machine,
 * it runs a version only after every member has durably promised to. See docs/internals/machines.md.
 * @module
 */

import type { MachineVersion } from "../protocol/machine.ts";
import { NEWEST_FEATURE_LEVEL, SYSTEM_MACHINE } from "../protocol/machine-versions.ts";
import { ROLLBACK_FLOOR } from "../protocol/release.ts";
import { NO_SERVICES, type Services } from "./contracts/services.ts";
import { defineMachine } from "./definitions/define.ts";
import type { AnyMachine, MachineParts } from "./definitions/definition.ts";

export interface SystemMachine extends AnyMachine, Services {}

/** Every version has the same state and snapshot format. A later version only adds to what the state may hold. */
export type SystemState<State extends object = object> = Pick<
  MachineParts<State, never, object>,
  "init" | "deadline" | "tick" | "snapshot" | "restore"
>;

/** The machines of a replica. */
export interface Assembly {
  /** The given machines, and the built-in ones that they need. */
  readonly machines: readonly AnyMachine[];
  /** Built-in machines that run only if the cluster has them already. */
  readonly passive: readonly AnyMachine[];
  readonly system: AnyMachine;
  /** See `CoreOptions.floorVersions`. */
  readonly floorVersions: readonly MachineVersion[];
}

export const SYSTEM_FLOOR: MachineVersion = { name: SYSTEM_MACHINE, version: ROLLBACK_FLOOR.featureLevel };

/** A lower `level` imitates an older release. */
export function systemMachine(
  services: Services = NO_SERVICES,
  state: SystemState = { init: () => ({}) },
  level: number = NEWEST_FEATURE_LEVEL,
): SystemMachine {
  const definitionAt = (version: number): AnyMachine =>
    defineMachine({
      ...state,
      name: "system",
      version,
      // `Services.intercept` executes the commands and ticks, because they involve other machines.
      commands: {},
      ...(version > 1 && { previous: definitionAt(version - 1), migrate: (earlier: object) => earlier }),
    });
  return Object.freeze({ ...renamed(definitionAt(level)), ...services });
}

export function isSystem(machine: AnyMachine): machine is SystemMachine {
  return "intercept" in machine;
}

/** `defineMachine` refuses the reserved name, so that no user can take it. */
function renamed(machine: AnyMachine): AnyMachine {
  const { previous } = machine;
  return Object.freeze({ ...machine, name: SYSTEM_MACHINE, ...(previous && { previous: renamed(previous) }) });
}
