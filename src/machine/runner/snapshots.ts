/**
 * Saves and restores one machine's state, and reports the exceptions of its `snapshot` and `restore`.
 * @module
 */
import type { EncodedRestoration } from "../parts.ts";
import { encodedState, restorationOf, stateOf } from "../state.ts";
import type { MachineInstance } from "./instance.ts";

/**
 * The current state as encoded values.
 * @throws {ViewstampError} `MachineFailed`, also from `next`
 */
export function snapshotOf({ parts, state, rules, faults }: MachineInstance): Iterator<Uint8Array> {
  return encodedState(parts, state, rules, (part) => faults.must("snapshot", part));
}

/** @throws {ViewstampError} `MachineFailed` if the `restore` of the machine throws, also from `chunk` and `finish` */
export function beginRestoration(machine: MachineInstance, version: number): EncodedRestoration {
  const parts = machine.partsOf(version);
  if (parts.restore === undefined) return restorationOf(parts);
  const must = <Result>(part: () => Result): Result => machine.faults.must("restore", part);
  const encoded = parts.restoreEncoded?.();
  const restoration = encoded ?? must(() => restorationOf(parts));
  return {
    ...(encoded && { encodedChunk: (bytes: Uint8Array) => must(() => encoded.encodedChunk(bytes)) }),
    chunk: (value) => must(() => restoration.chunk(value)),
    finish: () => must(() => restoration.finish()),
  };
}

/**
 * Saves the state for `revertTo`, because `migrate` may modify it. Returns `undefined` if the state cannot be encoded;
 * the upgrade then goes ahead, because it may be the fix. Tables need no saving, because `migrate` gets copies.
 */
export function saveState({ parts, state, tables, rules, faults }: MachineInstance): Iterator<Uint8Array> | undefined {
  if (tables !== undefined) return undefined;
  return faults.guard("snapshot", undefined, () => encodedState(parts, state, rules, (part) => part()));
}

/** Restores what `saveState` returned. */
export function revertTo(machine: MachineInstance, saved: Iterator<Uint8Array>): void {
  machine.state = machine.faults.guard("restore", undefined, () => stateOf(machine.parts, saved)) ?? machine.state;
}
