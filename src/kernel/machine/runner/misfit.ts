/**
 * Detects that a machine's `init` was edited so that it no longer fits the stored state, for example by a new field or
 * a renamed table. Handlers would then give wrong results instead of failing, so the node refuses to start, and says
 * what to do.
 * @module
 */
import { encodeStored } from "../../protocol/codec/stored.ts";
import { ORIGIN } from "../../protocol/view.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { standsIn } from "../definitions/chain.ts";
import { PlainState } from "../plain/plain-state.ts";
import { declaredFields } from "../state.ts";
import { MAX_FIELD_BYTES, tableNames } from "../tables/table-state.ts";
import type { MachineInstance } from "./instance.ts";
import { kindMisfit, missingFields, nestedMisfit } from "./new-fields.ts";

/**
 * Returns the error message, or `undefined` if the state fits. A machine with its own `snapshot` is not checked,
 * because its `restore` decides which fields the state has.
 */
export function misfitOf(machine: MachineInstance): string | undefined {
  const { name, parts, chain, isUsers, rules } = machine;
  if (!isUsers || parts.snapshot !== undefined) return undefined;
  const empty = declaredFields(parts, machine.building(rules, { date: () => 0, viewstamp: ORIGIN }));
  const tables = tableNames(empty);
  const missing = missingFields(empty, machine.view());
  const otherKind = kindMisfit(parts, empty, machine.view());
  if (standsIn(parts)) {
    if (otherKind !== undefined) return otherKind;
    // A renamed table blocks the upgrade, so handlers would keep using the new, empty table instead of the stored one.
    const added = missing.find((field) => tables.includes(field));
    const removed = machine.tables?.names.find((table) => !tables.includes(table));
    if (added !== undefined && plainBytes(machine) > MAX_FIELD_BYTES)
      return `init of machine "${name}" has the new table "${added}", but a state with tables may have at most ${MAX_FIELD_BYTES} bytes in its other fields, and the stored state has more. Use previous and migrate to move those into tables`;
    if (added === undefined || removed === undefined) return nestedMisfit(parts, empty, machine.view());
    return `init of machine "${name}" has the new table "${added}", and lacks the stored table "${removed}". Put that back, or use previous and migrate to rename or delete it`;
  }
  // A missing table makes handlers throw, but a missing field silently reads as `undefined`.
  const field = missing.find((field) => !tables.includes(field));
  if (field === undefined || parts !== chain.at(-1) || parts.checks?.fields === false) return undefined;
  if (otherKind !== undefined) return otherKind;
  const since = chain.find(({ writtenFor }) => writtenFor === parts.version) ?? parts;
  return `init of machine "${name}" has the field "${field}", which the stored state lacks. To add it, write version: ${parts.version + 1} and since: ${since.version}. If the state is meant to lack it, add checks: { fields: false } to the machine`;
}

/** The size that a state without tables would have as the fields beside a table; 0 for any other state. */
function plainBytes({ state, rules }: MachineInstance): number {
  return state instanceof PlainState ? (unlessThrown(() => encodeStored(state.copy(), rules).length) ?? 0) : 0;
}
