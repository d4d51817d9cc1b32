/**
 * Builds the state with which a machine enters an upgrade's new version, and tries that in advance.
 * @module
 */
import type { EntryContext } from "../../protocol/machine.ts";
import { sizeText } from "../../protocol/memory-uses.ts";
import { ORIGIN } from "../../protocol/view.ts";
import { type HandlerRules, newestRules } from "../handler-rules.ts";
import type { Parts } from "../parts.ts";
import { PlainState } from "../plain/plain-state.ts";
import { type Building, copying, emptyState, isPlain, migratedState, underRules, watchSnapshot } from "../state.ts";
import type { MachineInstance } from "./instance.ts";
import { occasionOf } from "./steps.ts";

/** The state with which the machine is added to a running cluster; `undefined` if `init` fails. */
export function initialState(
  machine: MachineInstance,
  version: number,
  rules: HandlerRules,
  context?: EntryContext,
): object | undefined {
  const how = machine.building(rules, context ? occasionOf(context) : machine.atOrigin);
  return machine.faults.guard("init", undefined, () => emptyState(machine.partsOf(version), how));
}

/** Runs the migrations up to a version and returns the new state, or `undefined` if one fails. */
export function upgradedState(
  machine: MachineInstance,
  version: number,
  rules: HandlerRules,
  context?: EntryContext,
): object | undefined {
  const { parts, state } = machine;
  const how = machine.building(rules, context ? occasionOf(context) : machine.atOrigin);
  return migrate(machine, version, how, () => (machine.isUsers ? underRules(parts, state, rules) : state));
}

/** The dry run for a machine that is not added yet: whether its first state can be created, saved and restored. */
export function* dryRunOfInit(machine: MachineInstance): Generator<number, boolean> {
  const newest = machine.chain.at(-1) as Parts;
  const state = initialState(machine, newest.version, newestRules());
  return state !== undefined && (yield* copyOf(machine, newest, state, "snapshot")) !== undefined;
}

/**
 * Tests whether the state can be migrated to the newest version and then saved. It works on a copy, because `migrate`
 * may modify its input. Each step yields the bytes that it processed; `migrate` itself cannot be split.
 */
export function* dryRunOfMigration(machine: MachineInstance): Generator<number, boolean> {
  const { parts, state } = machine;
  // The switch to feature level 7 waits for this dry run.
  const bytes = state instanceof PlainState && !state.isExact ? yield* state.prepareSwitch(machine.maxStateBytes) : 0;
  if (!fitsUpgrade(machine, bytes)) return false;
  const newest = machine.chain.at(-1) as Parts;
  if (newest === parts) return true;
  const copy = yield* copyOf(machine, parts, machine.state);
  if (copy === undefined) return false;
  let checkSnapshot = (): void => {};
  const migrated = migrate(machine, newest.version, machine.building(newestRules(), { viewstamp: ORIGIN }), () => {
    checkSnapshot = watchSnapshot(parts, copy);
    return copy;
  });
  if (migrated === undefined) return false;
  const check = (): object => {
    checkSnapshot();
    return migrated;
  };
  if (machine.faults.guard("migrate", undefined, check) === undefined) return false;
  return (yield* copyOf(machine, newest, migrated)) !== undefined;
}

/**
 * A plain state of 0.14.0 may count several times the quota. The facades of the switch would fill the heap, with no way
 * back, and so would the second plain state of a migration.
 */
function fitsUpgrade(machine: MachineInstance, bytes: number): boolean {
  if (bytes <= machine.maxStateBytes) return true;
  const next = machine.chain.find(({ version }) => version > machine.version);
  if (next !== undefined && !isPlain(next, machine.building(newestRules(), { viewstamp: ORIGIN }))) return true;
  const sizes = `its state would take ${sizeText(bytes)}, and the quota is ${sizeText(machine.maxStateBytes)}`;
  const advice = "Give the nodes more memory, move the state into tables, or shrink it; then restart each node";
  machine.faults.report("the trial of the switch", undefined, `${sizes}, so the switch waits. ${advice}`);
  return false;
}

function* copyOf(
  { faults }: MachineInstance,
  parts: Parts,
  state: object,
  where: string = "migrate",
): Generator<number, object | undefined> {
  const copy = copying(parts, state);
  try {
    for (;;) {
      const next = faults.guard(where, undefined, () => copy.next());
      if (next === undefined) return undefined;
      if (next.done === true) return next.value;
      yield next.value;
    }
  } finally {
    faults.guard(where, undefined, () => copy.return({}));
  }
}

function migrate(
  machine: MachineInstance,
  version: number,
  how: Building | undefined,
  from: () => object,
): object | undefined {
  return machine.faults.guard("migrate", undefined, () => {
    let state = from();
    for (const next of machine.chain)
      if (next.version > machine.version && next.version <= version) state = migratedState(next, state, how);
    return state;
  });
}
