/**
 * The methods of a state's arrays. They run on the guard's base, since each access by index through a proxy makes a
 * string of the index. Each reads and writes the items in the order of the native method, because the digest of the
 * writes depends on that order.
 * @module
 */
import { BaseIterator, type Guard, guardBehind, unwrap } from "./guard.ts";

/** The guard of an array. */
export interface Items extends Guard<unknown[]> {
  /** Grows with each change. */
  readonly spliceCount: number;
  /** `start` is within the array or at its end. Returns the removed items, unwrapped. */
  splice(start: number, count: number, items: readonly unknown[]): readonly unknown[];
  /** Takes the array's own items in another order. */
  reorder(items: readonly unknown[]): void;
}

type Method = (array: Items, given: unknown[]) => unknown;
type Visit = (item: unknown, index: number) => unknown;
type Compare = Parameters<unknown[]["sort"]>[0];

function itemAt(array: Items, index: number): unknown {
  return array.show(array.base[index], index);
}

/** A relative index, made absolute. */
function clamped(index: unknown, length: number): number {
  const whole = Math.trunc(Number(index)) || 0;
  return whole < 0 ? Math.max(0, length + whole) : Math.min(whole, length);
}

function shown(array: Items, items: readonly unknown[], start: number): unknown[] {
  return items.map((item, at) => array.show(item, start + at));
}

function take(array: Items, start: number, count: number, items: readonly unknown[] = []): unknown[] {
  return shown(array, array.splice(start, count, items), start);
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
  // Engines differ in how they move empty slots, and read no item that is alone.
  if (array.base.length < 2 || array.base.includes(undefined))
    return Array.prototype.sort.call(proxy, compare as Compare);
  const { spliceCount } = array;
  const items = shown(array, array.base, 0).sort(compare as Compare);
  // `compare` may have changed the array.
  if (array.spliceCount === spliceCount) array.reorder(items);
  else Object.assign(proxy, items);
  return proxy;
}

function searching(name: "includes" | "indexOf" | "lastIndexOf"): [string, Method] {
  return [name, ({ base }, [item, ...from]) => Reflect.apply(base[name], base, [unwrap(item), ...from])];
}

function callbackOf(name: string, callback: unknown): (...given: unknown[]) => unknown {
  if (typeof callback !== "function") throw new TypeError(`${name} needs a function`);
  return callback as never;
}

function visiting(
  name: "forEach" | "map" | "flatMap" | "some" | "every" | "findIndex" | "findLastIndex",
): [string, Method] {
  const method: Method = (array, [callback, self]) => {
    const visit = callbackOf(name, callback);
    const each: Visit = (item, index) => visit.call(self, array.show(item, index), index, array.shown);
    return Reflect.apply(array.base[name], array.base, [each]);
  };
  return [name, method];
}

/** For the methods that return the items which a callback accepts. `loop` is a method that visits the same items. */
function selecting(name: "filter" | "find" | "findLast", loop: "forEach" | "find" | "findLast"): [string, Method] {
  const method: Method = (array, [callback, self]) => {
    const accepts = callbackOf(name, callback);
    const accepted: unknown[] = [];
    const each: Visit = (held, index) => {
      const item = array.show(held, index);
      return accepts.call(self, item, index, array.shown) && accepted.push(item);
    };
    Reflect.apply(array.base[loop], array.base, [each]);
    return name === "filter" ? accepted : accepted[0];
  };
  return [name, method];
}

const NO_SUM = /* @__PURE__ */ Symbol();

function reducing(name: "reduce" | "reduceRight"): [string, Method] {
  const method: Method = (array, given) => {
    const add = callbackOf(name, given[0]);
    const each = (sum: unknown, held: unknown, index: number): unknown => {
      const item = array.show(held, index);
      return sum === NO_SUM ? item : add(sum, item, index, array.shown);
    };
    const sum = Reflect.apply(array.base[name], array.base, [each, given.length > 1 ? given[1] : NO_SUM]);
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
    [
      "slice",
      (array, [from, end]) => {
        const start = clamped(from, array.base.length);
        return shown(array, array.base.slice(start, end as number), start);
      },
    ],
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
