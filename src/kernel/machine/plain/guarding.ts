/**
 * Wraps each object of a machine's state in a *guard*, which tracks handlers' changes so that a failed command can be
 * undone. It also walks the resulting graph, for snapshots and measurements.
 * @module
 */
import { stepName } from "../../protocol/codec/values.ts";
import { indexesOf } from "../../util/holes.ts";
import { ArrayGuard } from "./array-guard.ts";
import { CollectionGuard } from "./collection-guard.ts";
import { FEW_ITEMS, type Fields, fill, isObject, type Kind, kindOf, setField, shellOf } from "./data.ts";
import type { Collection } from "./facade.ts";
import { Guard } from "./guard.ts";
import { type Leaf, LeafGuard } from "./leaf-guard.ts";
import { ObjectGuard } from "./object-guard.ts";

const NAMED_STEPS = 8;

/**
 * The guard takes ownership of `base`. With `isExact` (feature level 7), a collection gets its facade at once, and the
 * caller must fill it. Otherwise `PlainState.measure` creates the facade later.
 */
export function newGuard(base: object, kind: Kind, isExact: boolean): Guard {
  const guard = guardOfKind(base, kind, isExact);
  if (isExact) guard.makeShown();
  return guard;
}

function guardOfKind(base: object, kind: Kind, isMirrored: boolean): Guard {
  if (kind === "Object") return new ObjectGuard(base as Fields);
  if (kind === "Array") return new ArrayGuard(base as unknown[]);
  if (kind === "Map" || kind === "Set") return new CollectionGuard(base as Collection, isMirrored);
  return new LeafGuard(base as Leaf);
}

/**
 * Wraps each object in a guard, in place, to avoid a second copy. Nothing else may refer to the data. A class instance,
 * which only `migrate` or a command below feature level 6 can store, gets no guard.
 */
export function guarded(root: object, shape: "tree" | "graph", keepsHoles: boolean = false): object {
  const known = shape === "graph" ? new Map<object, Guard>() : undefined;
  const unfilled: Guard[] = [];
  const guardOf = (value: unknown): unknown => {
    if (!isObject(value)) return value;
    const first = known?.get(value);
    if (first !== undefined) return Object.assign(first, { isShared: true });
    const kind = kindOf(value);
    if (kind === undefined) return value;
    const guard = newGuard(value, kind, false);
    known?.set(value, guard);
    if (!(guard instanceof LeafGuard)) unfilled.push(guard);
    return guard;
  };
  const result = guardOf(root) as object;
  for (let guard = unfilled.pop(); guard !== undefined; guard = unfilled.pop()) {
    if (keepsHoles && guard instanceof ArrayGuard && guard.countHoles() > 0) {
      for (const index of indexesOf(guard.base)) guard.base[index] = guardOf(guard.base[index]);
    } else guard.base = withGuards(guard.base as object, guardOf);
  }
  return result;
}

function withGuards(base: object, guardOf: (value: unknown) => unknown): object {
  if (Array.isArray(base)) {
    for (let index = 0; index < base.length; index++) if (isObject(base[index])) base[index] = guardOf(base[index]);
    // `slice` drops a short array's spare capacity, which saves memory.
    return base.length <= FEW_ITEMS ? base.slice() : base;
  }
  if (base instanceof Map || base instanceof Set) {
    const kind = base instanceof Map ? "Map" : "Set";
    for (const key of base.keys()) if (isObject(key)) return fill(shellOf(base, kind), base, kind, guardOf);
    if (base instanceof Map) base.forEach((value, key) => void (isObject(value) && base.set(key, guardOf(value))));
    return base;
  }
  const fields = base as Fields;
  for (const key of Object.keys(fields)) if (isObject(fields[key])) setField(fields, key, guardOf(fields[key]));
  return base;
}

/** Returns a guard's data, whose children are still guards. Returns any other object unchanged. */
export function dataOf(value: object): object {
  return value instanceof Guard ? (value.data as object) : value;
}

export function hasHoles(guard: Guard): guard is ArrayGuard {
  return guard instanceof ArrayGuard && guard.holes > 0;
}

/** Visits the guard of each container once, in no particular order, which is faster than a `Walk`. */
export function forEachContainer(root: object, visit: (guard: Guard) => unknown): void {
  const met = new Set<Guard>();
  const unvisited: Guard[] = [];
  const meet = (value: unknown): void => {
    if (!(value instanceof Guard) || value instanceof LeafGuard || (value.isShared && met.has(value))) return;
    if (value.isShared) met.add(value);
    unvisited.push(value);
  };
  const meetEntry = (value: unknown, key: unknown): void => {
    meet(key);
    meet(value);
  };
  meet(root);
  for (let guard = unvisited.pop(); guard !== undefined; guard = unvisited.pop()) {
    visit(guard);
    const { base } = guard;
    if (base instanceof Map) base.forEach(meetEntry);
    else if (hasHoles(guard)) for (const index of indexesOf(guard.base)) meet(guard.base[index]);
    else if (Array.isArray(base) || base instanceof Set) base.forEach(meet);
    else Object.values(base as Fields).forEach(meet);
  }
}

/**
 * Visits each value of a state, keys included, in the order of the codec and to any depth. The state may change between
 * two steps, which only makes the walk less exact.
 */
export class Walk {
  /** The value of the last step. */
  value: unknown;
  /** If `value` is a guard that was visited before, its number. Guards are numbered in the order of first visit. */
  repeats: number | undefined;
  readonly #path: Level[];
  readonly #sharedNumbers: Map<Guard, number> = new Map();
  #guards = 0;

  constructor(root: object) {
    this.#path = [new Level([root])];
  }

  /** The first steps from the root to `value`, such as `.rooms[0]`. */
  get path(): string {
    return this.#path
      .slice(1, 1 + NAMED_STEPS)
      .map((level) => stepName(level.key))
      .join("");
  }

  /** Returns false at the end. */
  step(): boolean {
    const path = this.#path;
    while (path.length > 0 && !path[path.length - 1]!.step()) path.pop();
    if (path.length === 0) return false;
    const { value } = path[path.length - 1]!;
    this.value = value;
    this.repeats = value instanceof Guard && value.isShared ? this.#sharedNumbers.get(value) : undefined;
    if (!(value instanceof Guard) || this.repeats !== undefined) return true;
    if (value.isShared) this.#sharedNumbers.set(value, this.#guards);
    this.#guards++;
    if (!(value instanceof LeafGuard))
      path.push(new Level(value.base, hasHoles(value) ? indexesOf(value.base) : undefined));
    return true;
  }
}

/** A walk's position in one container. In an object, a `Map` or an array with holes, keys and values alternate. */
class Level {
  value: unknown;
  /** The key or the index of `value`. */
  key: unknown;
  readonly #base: object;
  /** The items of an array, or the keys of an object or of an array with holes. */
  readonly #list: readonly unknown[] | undefined;
  readonly #entries: Iterator<[unknown, unknown], undefined> | undefined;
  #index = 0;
  #isAtKey = false;
  #valueOfKey: unknown;

  constructor(base: object, indexes?: readonly number[]) {
    this.#base = base;
    if (base instanceof Map || base instanceof Set) this.#entries = base.entries();
    else this.#list = indexes ?? (Array.isArray(base) ? base : Object.keys(base));
  }

  step(): boolean {
    if (this.#isAtKey) {
      this.#isAtKey = false;
      this.value = this.#valueOfKey;
    } else if (this.#list === undefined) {
      const entry = this.#entries!.next().value;
      if (entry === undefined) return false;
      this.key = this.value = entry[0];
      this.#valueOfKey = entry[1];
      this.#isAtKey = this.#base instanceof Map;
    } else {
      if (this.#index >= this.#list.length) return false;
      this.value = this.#list[this.#index++];
      this.#isAtKey = this.#list !== this.#base;
      this.key = this.#isAtKey ? this.value : this.#index - 1;
      if (this.#isAtKey) this.#valueOfKey = (this.#base as Fields)[this.value as string];
    }
    return true;
  }
}
