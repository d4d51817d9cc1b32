/**
 * The machines of the node of `open`: the built-in ones, and the user's from modules.
 * @module
 */
import { viewstampJobs } from "../jobs/machine/machine.ts";
import { kv } from "../kv/machine.ts";
import { locks } from "../locks/machine/machine.ts";
import { isMachine } from "../machine/define.ts";
import type { AnyMachine } from "../machine/definition.ts";

export const builtInMachines: readonly AnyMachine[] = [locks, kv, viewstampJobs];

/** The newest version of each machine that the modules export, since they may also export the previous ones. */
export async function machinesIn(modules: readonly string[]): Promise<AnyMachine[]> {
  const found: AnyMachine[] = [];
  for (const url of modules) {
    const exported = await import(/* webpackIgnore: true */ /* @vite-ignore */ url);
    // The exports of CommonJS are the properties of the default export.
    const machines = [...Object.values(exported), ...Object.values(exported.default ?? {})].flat().filter(isMachine);
    if (machines.length === 0) throw new Error(`${url} exports no machine`);
    found.push(...machines);
  }
  const byName = new Map(found.sort((a, b) => a.version - b.version).map((machine) => [machine.name, machine]));
  for (const { name } of builtInMachines) byName.delete(name);
  return [...byName.values()];
}
