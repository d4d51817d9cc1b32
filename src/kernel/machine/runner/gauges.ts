/**
 * Collects one machine's figures for `status` and the quota: the gauges that its definition declares, and the measured
 * size of its state.
 * @module
 */
import type { Gauge } from "../../protocol/machine.ts";
import { type Measured, measureValue } from "../../protocol/machine-memory.ts";
import { queryContext } from "../definitions/access.ts";
import { PlainState } from "../plain/plain-state.ts";
import type { MachineInstance } from "./instance.ts";
import { runReadingHook } from "./steps.ts";

export function gaugesOf(machine: MachineInstance, now: number, calendarOffset: number | undefined): readonly Gauge[] {
  const { parts, faults } = machine;
  const date = machine.lacksDate(calendarOffset) ? undefined : machine.dateAt({ now, calendarOffset });
  const ctx = { ...queryContext(now, undefined, undefined, date), version: parts.version };
  const named = (state: object): Gauge[] | undefined =>
    parts.gauges?.(state, ctx).map(({ name, value, limit }) => {
      const isValid = /^[\w.]{1,64}$/.test(name) && [value, limit ?? 0].every((n) => Number.isFinite(n) && n >= 0);
      if (!isValid) throw new TypeError("a gauge needs a name of letters, digits, _ and ., and finite figures from 0");
      return { name: `${machine.name}.${name}`, value, ...(limit !== undefined && { limit }) };
    });
  const own = (parts.gauges && faults.guard("gauges", undefined, () => runReadingHook(machine, named))) ?? [];
  const fields = machine.tables?.gauge;
  return fields === undefined ? own : [...own, { ...fields, name: `${machine.name}.${fields.name}` }];
}

/** Measures the values that a snapshot would contain. @throws whatever the machine's `snapshot` throws */
export function* measureState(machine: MachineInstance): Generator<Measured, undefined, undefined> {
  const { parts, state } = machine;
  if (state instanceof PlainState) return yield* state.measure(machine.maxStateBytes);
  if (parts.snapshot === undefined) return yield* measureValue(state, new Set());
  const values = parts.snapshot(state);
  for (const value of { [Symbol.iterator]: () => values }) yield* measureValue(value);
  return undefined;
}
