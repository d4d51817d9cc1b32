/**
 * The builds of a rolling upgrade. Each raises some of the machines by one version.
 * @module
 */

import { definitionsOf } from "../../../kernel/machine/definitions/chain.ts";
import type { AnyMachine } from "../../../kernel/machine/definitions/definition.ts";
import { kv } from "../../../services/kv/machine.ts";
import { locks } from "../../../services/locks/machine/machine.ts";

/**
 * These built-in machines start at their newest version. Users do not test the built-in upgrades, and most calls would
 * be refused until the switch.
 */
const BUILT_IN: readonly AnyMachine[] = [kv, locks];

/** Oldest build first. The last has the machines as they were given, and those of `from` replace them in the first. */
export function buildsOf(
  machines: AnyMachine | readonly AnyMachine[],
  from: readonly AnyMachine[] | undefined,
): readonly (readonly AnyMachine[])[] {
  const all = [machines].flat();
  if (from !== undefined) return [all.map((one) => from.find(({ name }) => name === one.name) ?? one), all];
  const chains = all.map((machine) => (BUILT_IN.includes(machine) ? [machine] : definitionsOf(machine)));
  const length = Math.max(...chains.map((chain) => chain.length));
  return Array.from({ length }, (_, build) =>
    chains.map((chain) => chain[Math.max(0, build - (length - chain.length))] as AnyMachine),
  );
}
