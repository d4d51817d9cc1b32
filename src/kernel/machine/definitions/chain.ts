/**
 * Lists all versions of a machine, by following `previous` from its newest definition. One definition may cover several
 * versions: those from its `since` to its `version`.
 * @module
 */
import type { AnyMachine } from "./definition.ts";
import type { Parts } from "./parts.ts";

/** The definitions of a machine, oldest first. */
export function definitionsOf(machine: AnyMachine): AnyMachine[] {
  return [...(machine.previous === undefined ? [] : definitionsOf(machine.previous)), machine];
}

/** Returns all versions, oldest first. A definition with `since` gives several; only the first has `migrate`. */
export function chainOf(machine: AnyMachine): Parts[] {
  return (definitionsOf(machine) as unknown as Parts[]).flatMap((parts): Parts | Parts[] => {
    const { version: writtenFor, since = writtenFor } = parts;
    if (since === writtenFor) return parts;
    const { migrate: _, ...later } = parts;
    const versions = Array.from({ length: writtenFor - since + 1 }, (_, at) => since + at);
    return versions.map((version) => ({ ...(version === since ? parts : later), version, writtenFor }));
  });
}

/** True if this version is run by the code of a later version, whose `since` includes it. */
export function standsIn({ version, writtenFor = version }: Parts): boolean {
  return version < writtenFor;
}
