/**
 * Reimplements the methods of `Array` for the arrays of a machine's state, which handlers see through proxies. The
 * native methods would be slow, because each access through a proxy turns the index into a string. These work on the
 * real array behind the proxy. They read and write items in the native order, because the hash of a command's writes
 * depends on that order.
 * @module
 */
import { indexesOf, sparseSlice } from "../../util/holes.ts";
import type { Density } from "./array-changes.ts";
import { BaseIterator, type Guard, guardBehind, unwrap } from "./guard.ts";
import {
  liveIndexes,
  type Skipping,
  type SparseArray,
  searchSparse,
  type Visit,
  visitSparse,
} from "./sparse-methods.ts";

/** What these methods need from an `ArrayGuard`. */
export interface Items extends Guard<unknown[]>, Omit<SparseArray, "base"> {
  readonly density: Density;
  /** Grows with each change. */
  readonly version: number;
  resize(length: number): void;
  /** `start` is within the array or at its end. Returns the removed items, unwrapped. */
  splice(start: number, count: number, items: readonly unknown[]): readonly unknown[];
  /** Replaces the items with `items`, which must be a permutation of them. */
  reorder(items: readonly unknown[]): void;
}

type Method = (array: Items, given: unknown[]) => unknown;
type Loop = Skipping | "find" | "findLast" | "findIndex" | "findLastIndex";
type Compare = Parameters<unknown[]["sort"]>[0];

function itemAt(array: Items, index: number): unknown {
  return array.show(array.base[index], index);
}

/** Resolves a possibly negative index, and clamps it to `[0, length]`. */
function clamped(index: unknown, length: number): number {
  const whole = Math.trunc(Number(index)) || 0;
  return whole < 0 ? Math.max(0, length + whole) : Math.min(whole, length);
}

function shown(array: Items, items: readonly unknown[], start: number, density: Density = "full"): unknown[] {
  const show: Visit = (item, at) => array.show(item, start + at);
  return density === "sparse" ? sparseSlice(items, 0, items.length, show) : items.map(show);
}

function take(array: Items, start: number, count: number, items: readonly unknown[] = []): unknown[] {
  const { density } = array;
  return shown(array, array.splice(start, count, items), start, density);
}

function slice(array: Items, [from, to]: unknown[]): unknown[] {
  const { base } = array;
  const start = clamped(from, base.length);
  if (array.density !== "sparse") return shown(array, base.slice(start, to as number), start);
  const end = to === undefined ? base.length : Math.max(start, clamped(to, base.length));
  return sparseSlice(base, start, end, (item, at) => array.show(item, start + at));
}

/** Runs the loop method `name`. The `find…` methods must visit holes too, so they always use the native method. */
function loop(array: Items, name: Loop, visit: Visit): unknown {
  if (array.density === "sparse" && !name.startsWith("find")) return visitSparse(array, name as Skipping, visit);
  return Reflect.apply(array.base[name], array.base, [visit]);
}

function insert(array: Items, start: number, items: readonly unknown[]): number {
  array.splice(start, 0, items);
  return array.base.length;
}

class ArrayCursor extends BaseIterator {
  /** `undefined` once the cursor has ended. */
  #array: Items | undefined;
  readonly #hasIndexes: boolean;
  #index = 0;

  constructor(array: Items, hasIndexes: boolean) {
    super();
    this.#array = array;
    this.#hasIndexes = hasIndexes;
  }

  next(): { done: boolean; value: unknown } {
    const index = this.#index++;
    if (this.#array !== undefined && index >= this.#array.base.length) this.#array = undefined;
    const done = this.#array === undefined;
    const item = done ? undefined : itemAt(this.#array!, index);
    return { done, value: this.#hasIndexes && !done ? [index, item] : item };
  }
}

function sort(array: Items, [compare]: unknown[]): object {
  const proxy = array.shown as unknown[];
  if (array.holes > 0) {
    const { length } = array.base;
    const items = indexesOf(array.base).map((index) => itemAt(array, index));
    items.sort(compare as Compare);
    array.splice(0, length, items);
    if (array.base.length < length) array.resize(length);
    return proxy;
  }
  // Use the native sort on the proxy: engines differ in how they move empty slots, and never read a lone item.
  if (array.base.length < 2 || array.base.includes(undefined))
    return Array.prototype.sort.call(proxy, compare as Compare);
  const { version } = array;
  const items = shown(array, array.base, 0).sort(compare as Compare);
  // `compare` may have changed the array.
  if (array.version === version) array.reorder(items);
  else Object.assign(proxy, items);
  return proxy;
}

function searching(name: "includes" | "indexOf" | "lastIndexOf"): [string, Method] {
  const method: Method = ({ base, density }, [item, ...from]) =>
    density === "sparse"
      ? searchSparse(base, name, unwrap(item), from)
      : Reflect.apply(base[name], base, [unwrap(item), ...from]);
  return [name, method];
}

function callbackOf(name: string, callback: unknown): (...given: unknown[]) => unknown {
  if (typeof callback !== "function") throw new TypeError(`${name} needs a function`);
  return callback as never;
}

function visiting(name: Loop): [string, Method] {
  const method: Method = (array, [callback, self]) => {
    const visit = callbackOf(name, callback);
    const each: Visit = (item, index) => visit.call(self, array.show(item, index), index, array.shown);
    return loop(array, name, each);
  };
  return [name, method];
}

/** Implements a method that returns the matching items. `via` is the native method that does the iteration. */
function selecting(name: "filter" | "find" | "findLast", via: "forEach" | "find" | "findLast"): [string, Method] {
  const method: Method = (array, [callback, self]) => {
    const accepts = callbackOf(name, callback);
    const accepted: unknown[] = [];
    const each: Visit = (raw, index) => {
      const item = array.show(raw, index);
      return accepts.call(self, item, index, array.shown) && accepted.push(item);
    };
    loop(array, via, each);
    return name === "filter" ? accepted : accepted[0];
  };
  return [name, method];
}

const NO_SUM = /* @__PURE__ */ Symbol();

function reducing(name: "reduce" | "reduceRight"): [string, Method] {
  const method: Method = (array, given) => {
    const add = callbackOf(name, given[0]);
    const each = (sum: unknown, raw: unknown, index: number): unknown => {
      const item = array.show(raw, index);
      return sum === NO_SUM ? item : add(sum, item, index, array.shown);
    };
    const { base } = array;
    const first = given.length > 1 ? given[1] : NO_SUM;
    const sum =
      array.density === "sparse"
        ? liveIndexes(array, name === "reduce" ? 1 : -1).reduce((sum, index) => each(sum, base[index], index), first)
        : Reflect.apply(base[name], base, [each, first]);
    if (sum === NO_SUM) throw new TypeError(`${name} of an empty array needs an initial value`);
    return sum;
  };
  return [name, method];
}

function replacements(): ReadonlyMap<string | symbol, unknown> {
  const values: Method = (array) => new ArrayCursor(array, false);
  const methods: [string | symbol, Method][] = [
    ["push", (array, items) => insert(array, array.base.length, items)],
    ["unshift", (array, items) => insert(array, 0, items)],
    ["pop", (array) => take(array, clamped(-1, array.base.length), 1)[0]],
    ["shift", (array) => take(array, 0, 1)[0]],
    [
      "splice",
      (array, given) => {
        const { length } = array.base;
        const count = given.length === 1 ? length : Math.max(0, Math.trunc(Number(given[1])) || 0);
        return take(array, clamped(given[0], length), Math.min(count, length), given.slice(2));
      },
    ],
    ["slice", slice],
    ["sort", sort],
    ["toSorted", (array, [compare]) => shown(array, [...array.base], 0).sort(compare as Compare)],
    ["values", values],
    [Symbol.iterator, values],
    ["entries", (array) => new ArrayCursor(array, true)],
    ...(["includes", "indexOf", "lastIndexOf"] as const).map(searching),
    ...(["forEach", "map", "flatMap", "some", "every", "findIndex", "findLastIndex"] as const).map(visiting),
    selecting("filter", "forEach"),
    selecting("find", "find"),
    selecting("findLast", "findLast"),
    ...(["reduce", "reduceRight"] as const).map(reducing),
  ];
  const bound = (key: string | symbol, method: Method): unknown =>
    function (this: object, ...given: unknown[]): unknown {
      const guard = guardBehind(this);
      return Array.isArray(guard?.base) && guard.draft?.fixedTarget === undefined
        ? method(guard as Items, given)
        : Reflect.apply(Reflect.get([], key), this, given);
    };
  return new Map(methods.map(([key, method]) => [key, bound(key, method)]));
}

export const ARRAY_METHODS: ReadonlyMap<string | symbol, unknown> = /* @__PURE__ */ replacements();
