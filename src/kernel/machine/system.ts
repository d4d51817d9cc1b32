/**
 * Defines `~system`, an internal machine that every replica runs beside the user's
 * (docs/internals/machines.md#the-system-machine). Its version is the cluster's *feature level*, which says what kinds
 * of messages and log entries may be used. Like any machine's version, it rises only when every member supports it, so
 * old and new releases can run side by side.
 * @module
 */

import type { MachineVersion } from "../protocol/machine.ts";
import { KERNEL_MACHINE, NEWEST_FEATURE_LEVEL, SYSTEM_MACHINE } from "../protocol/machine-versions.ts";
import { ROLLBACK_FLOOR } from "../protocol/release.ts";
import { withAccount } from "./contracts/account.ts";
import type { Services } from "./contracts/services.ts";
import { defineMachine } from "./definitions/define.ts";
import type { AnyMachine, MachineParts, StateRestoration } from "./definitions/definition.ts";

export interface SystemMachine extends AnyMachine, Services {}

/** Every version has the same state and snapshot format. A later version only adds to what the state may contain. */
export type SystemState<State extends object = object> = Pick<
  MachineParts<State, never, object>,
  "init" | "deadline" | "tick" | "snapshot" | "restore"
>;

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

/** The lowest feature level of a kernel-only cluster, which runs none of the built-in services. */
const FIRST_KERNEL_LEVEL = 9;

/** Tests pass a lower `level` to imitate an older release. */
export function systemMachine(
  services: Services,
  state: SystemState,
  level: number = NEWEST_FEATURE_LEVEL,
): SystemMachine {
  return Object.freeze({ ...withLevels(SYSTEM_MACHINE, state, 1, level), ...services });
}

/** Returns the system machine of a kernel-only cluster. It has no calls and no state, and its snapshot is empty. */
export function kernelMachine(): AnyMachine {
  const init = (): object => ({});
  const snapshot = withAccount(() => [].values(), { bytes: () => 0 });
  const restore = (): StateRestoration<object> => ({ chunk: () => {}, finish: init });
  return withLevels(KERNEL_MACHINE, { init, snapshot, restore }, FIRST_KERNEL_LEVEL, NEWEST_FEATURE_LEVEL);
}

export function isSystem(machine: AnyMachine): machine is SystemMachine {
  return "intercept" in machine;
}

function withLevels(name: string, state: SystemState, first: number, last: number): AnyMachine {
  const definitionAt = (version: number): AnyMachine =>
    defineMachine({
      ...state,
      name: "system",
      version,
      // `Services.intercept` executes the commands and ticks, because they involve other machines.
      commands: {},
      ...(version > first && { previous: definitionAt(version - 1), migrate: (earlier: object) => earlier }),
    });
  return renamed(definitionAt(last), name);
}

/** Sets the reserved name afterwards, because `defineMachine` refuses it so that no user can take it. */
function renamed(machine: AnyMachine, name: string): AnyMachine {
  const { previous } = machine;
  return Object.freeze({ ...machine, name, ...(previous && { previous: renamed(previous, name) }) });
}
