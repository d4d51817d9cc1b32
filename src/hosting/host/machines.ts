/**
 * The machines of a node of `open` or `serve`: the built-in ones, and the user's from modules.
 * @module
 */

import { isMachine } from "../../kernel/machine/definitions/define.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import { wrapKeptGlobals } from "../../kernel/machine/handlers/captured-globals.ts";
import type { MachineVersion } from "../../kernel/protocol/machine.ts";
import { viewstampJobs } from "../../services/jobs/machine/machine.ts";
import { kv } from "../../services/kv/machine.ts";
import { locks } from "../../services/locks/machine/machine.ts";

export const builtInMachines: readonly AnyMachine[] = [locks, kv, viewstampJobs];

export interface UserMachines {
  /** The node adds these to its cluster, which cannot be undone. */
  readonly machines: readonly AnyMachine[];
  /** The other exports, which run only if the cluster has them already. */
  readonly passive: readonly AnyMachine[];
}

/** The machines are the default export and those in `called`. Without a default export, they are all the exports. */
export async function machinesIn(
  url: string | undefined,
  called: readonly MachineVersion[] = [],
): Promise<UserMachines> {
  if (url === undefined) return { machines: [], passive: [] };
  // The module may import a library before it imports this package.
  wrapKeptGlobals();
  const exported = await import(/* webpackIgnore: true */ /* @vite-ignore */ url);
  // The exports of CommonJS are the properties of the default export.
  const found = [...Object.values(exported), ...Object.values(exported.default ?? {})].flat().filter(isMachine);
  if (found.length === 0) throw new Error(`${url} exports no machine`);
  // A module may also export the previous versions.
  const newest = new Map(found.sort((a, b) => a.version - b.version).map((machine) => [machine.name, machine]));
  for (const { name } of builtInMachines) newest.delete(name);
  const all = [...newest.values()];
  const main = exported.default?.__esModule === true ? exported.default.default : exported.default;
  if (!isMachine(main)) return { machines: all, passive: [] };
  const machines = all.filter((machine) => isNamedIn(called, machine));
  if (!isNamedIn(machines, main)) machines.push(main);
  return { machines, passive: all.filter((machine) => !isNamedIn(machines, machine)) };
}

export function isNamedIn(machines: readonly MachineVersion[], { name }: MachineVersion): boolean {
  return machines.some((one) => one.name === name);
}
