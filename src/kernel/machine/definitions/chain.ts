/**
 * Lists all versions of a machine, by following `previous` from its newest definition. A definition with `since` counts
 * as several versions.
 * @module
 */
import type { AnyMachine } from "./definition.ts";
import type { Parts } from "./parts.ts";

/** The definitions of a machine, oldest first. */
export function definitionsOf(machine: AnyMachine): AnyMachine[] {
  return [...(machine.previous === undefined ? [] : definitionsOf(machine.previous)), machine];
}

/** The versions of a machine, oldest first. A definition with `since` gives several, and `migrate` leads to the first. */
export function chainOf(machine: AnyMachine): Parts[] {
  return (definitionsOf(machine) as unknown as Parts[]).flatMap((parts): Parts | Parts[] => {
    const { version: writtenFor, since = writtenFor } = parts;
    if (since === writtenFor) return parts;
    const { migrate: _, ...later } = parts;
    const versions = Array.from({ length: writtenFor - since + 1 }, (_, at) => since + at);
    return versions.map((version) => ({ ...(version === since ? parts : later), version, writtenFor }));
  });
}

/** Whether this version runs on the definition of a later one. */
export function standsIn({ version, writtenFor = version }: Parts): boolean {
  return version < writtenFor;
}
