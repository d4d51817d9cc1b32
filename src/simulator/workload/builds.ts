/**
 * The programs of a rolling upgrade: with each, some machines go on by one version.
 * @module
 */
import { kv } from "../../kv/machine.ts";
import { locks } from "../../locks/machine/machine.ts";
import { chainOf } from "../../machine/chain.ts";
import type { AnyMachine } from "../../machine/definition.ts";

/** Their upgrades are not the user's to test, and until one is done, most calls of a workload would be refused. */
const BUILT_IN: readonly AnyMachine[] = [kv, locks];

/** The oldest program first; the last has the machines as they were given. */
export function buildsOf(machines: AnyMachine | readonly AnyMachine[]): readonly (readonly AnyMachine[])[] {
  const chains = [machines]
    .flat()
    .map((machine) =>
      BUILT_IN.includes(machine) ? [machine] : (chainOf(machine) as unknown as readonly AnyMachine[]),
    );
  const length = Math.max(...chains.map((chain) => chain.length));
  return Array.from({ length }, (_, build) =>
    chains.map((chain) => chain[Math.max(0, build - (length - chain.length))] as AnyMachine),
  );
}
