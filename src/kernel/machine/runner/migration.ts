/**
 * Builds a machine's state for a new version during an upgrade, with `migrate`, or with `init` for a new machine. It
 * also rehearses that on a copy beforehand (a *dry run*), so that a node agrees only to an upgrade that works.
 * @module
 */
import type { EntryContext } from "../../protocol/machine.ts";
import { sizeText } from "../../protocol/memory-uses.ts";
import { ORIGIN } from "../../protocol/view.ts";
import { standsIn } from "../definitions/chain.ts";
import type { Parts } from "../definitions/parts.ts";
import { asIndexing } from "../handlers/handler-execution.ts";
import { type HandlerRules, newestRules } from "../handlers/rules.ts";
import type { Stepper } from "../indexes/drafts.ts";
import { PlainState } from "../plain/plain-state.ts";
import {
  type Building,
  copying,
  emptyState,
  hasIndexes,
  indexed,
  isPlain,
  migratedState,
  underRules,
  watchSnapshot,
} from "../state.ts";
import { type OnFailure, TableState } from "../tables/table-state.ts";
import type { MachineInstance } from "./instance.ts";
import { occasionOf } from "./steps.ts";

/**
 * If a new index exceeded the quota, it is built again only once the state has shrunk to this fraction. Each attempt
 * briefly uses up the quota, so it must not be repeated for each deleted row.
 */
const RETRY_BELOW = 0.99;

/** The state with which the machine is added to a running cluster; `undefined` if `init` fails. */
export function initialState(
  machine: MachineInstance,
  version: number,
  rules: HandlerRules,
  context?: EntryContext,
): object | undefined {
  const how = machine.building(rules, context ? occasionOf(machine, context) : machine.atOrigin);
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
  const how = machine.building(rules, context ? occasionOf(machine, context) : machine.atOrigin);
  const migrated = migrate(machine, version, how, () => (machine.isUsers ? underRules(parts, state, rules) : state));
  const isKept = version === parts.version;
  if (migrated === undefined || (isKept && !(rules.derivesIndexes && machine.missingIndex))) return migrated;
  const { faults, drafts, tables } = machine;
  // The running state must stay as it is, because another machine may fail the upgrade.
  const own = isKept ? new TableState(tables!.view(), rules) : migrated;
  return faults.guard("indexes", undefined, () => indexed(machine.partsOf(version), how, own, drafts.source));
}

/** The dry run for a machine that is not added yet: whether its first state can be created, saved and restored. */
export function* dryRunOfInit(machine: MachineInstance): Generator<number, boolean> {
  const newest = machine.chain.at(-1) as Parts;
  const state = initialState(machine, newest.version, newestRules());
  return state !== undefined && (yield* copyOf(machine, newest, state, "snapshot")) !== undefined;
}

/**
 * Tests whether the state can be migrated to the newest version, indexed and saved. It works on a copy, because `migrate`
 * may modify its input. Each step yields the bytes that it processed; `migrate` itself cannot be split.
 */
export function* dryRunOfMigration(machine: MachineInstance): Generator<number, boolean> {
  const { parts, state } = machine;
  // The switch to feature level 7 waits for this dry run.
  const bytes = state instanceof PlainState && !state.isExact ? yield* state.prepareSwitch(machine.maxStateBytes) : 0;
  if (!fitsUpgrade(machine, bytes)) return false;
  const newest = machine.chain.at(-1) as Parts;
  return newest === parts || (yield* tryAhead(machine, newest));
}

/**
 * Returns the steps that build or update the newest version's indexes before the upgrade, or `undefined` if there is
 * nothing to do. The generator returns whether the upgrade would succeed.
 */
export function draftingAhead(machine: MachineInstance): Generator<number, boolean> | undefined {
  const newest = machine.chain.at(-1) as Parts;
  if (newest === machine.parts || !hasIndexes(newest)) return undefined;
  if (!machine.drafts.hasTried(newest.version)) return tryAhead(machine, newest);
  return machine.drafts.isBehind(machine.tables) ? followTables(machine, stepperOf(newest, "throws")) : undefined;
}

/** Returns the steps that finish the indexes just before the upgrade to `version`; `undefined` if none are needed. */
export function draftingForSwitch(machine: MachineInstance, version: number): Generator<number, boolean> | undefined {
  const next = machine.chain.find((one) => one.version === version);
  if (next === undefined || (version <= machine.version && !machine.missingIndex) || !hasIndexes(next))
    return undefined;
  const step = stepperOf(next, "unreadable");
  if (!machine.drafts.covers(version)) return trial(machine, next, step, () => {});
  return machine.drafts.isBehind(machine.tables) ? followTables(machine, step) : undefined;
}

/** The trial before this node agrees to an upgrade. Only it may fail on the quota, which can differ between nodes. */
function* tryAhead(machine: MachineInstance, next: Parts): Generator<number, boolean> {
  const before = machine.tables?.bytes ?? 0;
  const limit = Math.max(machine.maxStateBytes, before);
  const checkSize = (bytes: number): void => {
    if (bytes <= limit) return;
    machine.drafts.retryBelowBytes = RETRY_BELOW * before;
    throw new RangeError(
      `with its new indexes the state would exceed the quota of ${sizeText(machine.maxStateBytes)}; delete rows, or raise the memory of every node, and with it maxStateBytes if it is set. The switch is tried again each time that the state has shrunk by a hundredth`,
    );
  };
  if (!(yield* trial(machine, next, stepperOf(next, "throws"), checkSize))) return false;
  machine.drafts.tried(next.version);
  return true;
}

function* trial(
  machine: MachineInstance,
  next: Parts,
  step: Stepper,
  onGrowth: (bytes: number) => void,
): Generator<number, boolean> {
  const { parts, faults, drafts } = machine;
  const copy = yield* copyOf(machine, parts, machine.state);
  if (copy === undefined) return false;
  let checkSnapshot = (): void => {};
  const migrated = migrate(machine, next.version, machine.building(newestRules(), { viewstamp: ORIGIN }), () => {
    checkSnapshot = watchSnapshot(parts, copy);
    return copy;
  });
  if (migrated === undefined) return false;
  const check = (): object => {
    checkSnapshot();
    return migrated;
  };
  if (faults.guard("migrate", undefined, check) === undefined) return false;
  if (!(migrated instanceof TableState)) return (yield* copyOf(machine, next, migrated)) !== undefined;
  try {
    yield* drafts.draft(next.indexes ?? {}, migrated, machine.tables, step, onGrowth);
    return true;
  } catch (error) {
    faults.report(drafts.retryBelowBytes === undefined ? "indexes" : "the quota", undefined, error);
    return false;
  }
}

function* followTables(machine: MachineInstance, step: Stepper): Generator<number, boolean> {
  try {
    yield* machine.drafts.follow(machine.tables, step);
  } catch {
    // `migrate` might convert or delete the row that failed, so drop the drafts, which forces a new trial.
    machine.drafts.clear();
  }
  return true;
}

function stepperOf(parts: Parts, onFailure: OnFailure): Stepper {
  return (build) =>
    asIndexing(parts, () => {
      const work = build.step();
      if (onFailure === "throws") build.check();
      return work;
    });
}

/**
 * False if the upgrade could exhaust the heap. A plain state written by 0.14.0 may be several times the quota, which
 * leaves no room for the wrappers of feature level 7 (`plain/facade.ts`), or for a migration's copy.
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
    for (const next of machine.chain) {
      const isLast = next.version === version;
      // The versions of a definition with `since` share their code, so the intermediate ones can be skipped.
      const changesState = isLast || next.migrate !== undefined || !standsIn(next);
      if (next.version > machine.version && next.version <= version && changesState)
        state = migratedState(next, state, how, isLast);
    }
    return state;
  });
}
