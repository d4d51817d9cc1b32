/**
 * Wraps the copy of a table's row in proxies that report when a handler changes it. The check for changes that were
 * never stored (`row-watch.ts`) then has to retain only the changed rows, and not every row that the handler has read.
 * @module
 */
import { type Fields, isObject, kindOf } from "../plain/data.ts";

export interface TrapListener {
  /** The row is about to change, or the handler has taken one of its byte arrays, whose changes cannot be trapped. */
  touch(): void;
}

type AnyTraps = RowTraps<TrapListener>;

/** The traps of each map, set, date and byte array. Proxies need no entry: `targetOf` finds their traps faster. */
const owners: WeakMap<object, AnyTraps> = /* @__PURE__ */ new WeakMap();

/** Set by the `isExtensible` trap, which `targetOf` triggers in order to look behind a proxy. */
let probedTraps: AnyTraps | undefined;
let probedTarget: object | undefined;

/** Returns the traps of the row that this object is part of, or `undefined` if that row has no traps. */
export function trapsOf<Listener extends TrapListener>(part: object): RowTraps<Listener> | undefined {
  return (targetOf(part) === part ? owners.get(part) : probedTraps) as RowTraps<Listener> | undefined;
}

function targetOf(value: object): object {
  probedTarget = value;
  Object.isExtensible(value);
  return probedTarget;
}

/** Unwraps a row's proxy, but not a handler's own proxy around it, which may show different data. */
function dataOf(value: object): object {
  const target = targetOf(value);
  return target !== value && probedTraps!.isProxyOf(value, target) ? target : value;
}

/** Removes the proxy of a row, or those in the fields of `{ ...row }`, because encoding proxies is slow. */
export function behindTraps(row: unknown): unknown {
  if (!isObject(row)) return row;
  const target = dataOf(row);
  if (target !== row || Object.getPrototypeOf(row) !== Object.prototype) return target;
  const fields: Fields = { ...row };
  for (const key of Object.keys(fields)) {
    const field = fields[key];
    if (isObject(field)) fields[key] = dataOf(field);
  }
  return fields;
}

/**
 * Wraps each object or array in a proxy when the handler accesses it. Native functions reject a proxy of a map, set or
 * date, so these stay real objects, and their mutating methods are overridden instead.
 */
export class RowTraps<Listener extends TrapListener> implements ProxyHandler<object> {
  readonly listener: Listener;
  /** What the handler gets. */
  readonly row: object;
  /** True if the handler can reach a byte array of the row. */
  hasBytes = false;
  /** Whether the handler has put an object into the row, which then may change without a trap. */
  hasForeignParts = false;
  /** The object that the handler sees in place of each nested object that it has read or assigned. */
  #taken: Map<object, object> | undefined;

  constructor(decoded: object, listener: Listener) {
    this.listener = listener;
    this.row = this.#trapped(decoded) as object;
  }

  /** True if `value` is this row's proxy for `target`. Proxies inside a map or set are not recorded, and give false. */
  isProxyOf(value: object, target: object): boolean {
    return value === this.row || this.#taken?.get(target) === value;
  }

  get(target: object, key: string | symbol): unknown {
    const value = (target as Fields)[key as string];
    if (!isObject(value) || !Object.hasOwn(target, key)) return value;
    let taken = this.#taken?.get(value);
    if (taken === undefined) (this.#taken ??= new Map()).set(value, (taken = this.#trapped(value) as object));
    if (this.hasBytes && taken === value) this.listener.touch();
    return taken;
  }

  set(target: object, key: string | symbol, value: unknown, receiver: unknown): boolean {
    // Only a new field or a foreign receiver takes the slow path through the `defineProperty` trap.
    if (!Object.hasOwn(target, key) || targetOf(Object(receiver)) !== target)
      return Reflect.set(target, key, value, receiver);
    this.#receive(value);
    return Reflect.set(target, key, value);
  }

  defineProperty(target: object, key: string | symbol, descriptor: PropertyDescriptor): boolean {
    // A proxy must return exactly its target's value for a frozen field, so store the wrapped value first.
    if (descriptor.writable === false || descriptor.configurable === false) {
      if (Object.hasOwn(target, key)) this.set(target, key, this.get(target, key), target);
    }
    this.#receive(descriptor.value);
    return Reflect.defineProperty(target, key, descriptor);
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    this.listener.touch();
    return Reflect.deleteProperty(target, key);
  }

  setPrototypeOf(target: object, prototype: object | null): boolean {
    this.listener.touch();
    return Reflect.setPrototypeOf(target, prototype);
  }

  isExtensible(target: object): boolean {
    probedTraps = this;
    probedTarget = target;
    return Reflect.isExtensible(target);
  }

  #receive(value: unknown): void {
    this.listener.touch();
    if (!isObject(value)) return;
    this.hasForeignParts = true;
    (this.#taken ??= new Map()).set(value, value);
  }

  #trapped(value: unknown): unknown {
    if (!isObject(value)) return value;
    const kind = kindOf(value);
    if (kind === "Object" || kind === "Array") return new Proxy(value, this);
    owners.set(value, this);
    if (kind === "Map") this.#trapEntries(value as Map<unknown, unknown>);
    else if (kind === "Set") this.#trapMembers(value as Set<unknown>);
    else if (kind === "Date") dateSetters ??= trapDateSetters(value);
    else this.hasBytes = true;
    return value;
  }

  #trapEntries(map: Map<unknown, unknown>): void {
    if (hasObject(map.keys()) || hasObject(map.values())) {
      const entries = [...map];
      map.clear();
      for (const [key, child] of entries) map.set(this.#trapped(key), this.#trapped(child));
    }
    for (const [name, method] of MAP_METHODS) Object.defineProperty(map, name, method);
  }

  #trapMembers(set: Set<unknown>): void {
    if (hasObject(set)) {
      const members = [...set];
      set.clear();
      for (const member of members) set.add(this.#trapped(member));
    }
    for (const [name, method] of SET_METHODS) Object.defineProperty(set, name, method);
  }
}

function hasObject(values: Iterable<unknown>): boolean {
  for (const value of values) if (isObject(value)) return true;
  return false;
}

type Method = (this: object, ...given: unknown[]) => unknown;

function announcing(method: Method): Method {
  return function (...given) {
    const traps = owners.get(this);
    traps?.listener.touch();
    if (traps !== undefined && given.some(isObject)) traps.hasForeignParts = true;
    return method.apply(this, given);
  };
}

/** Returns descriptors that override these methods on an instance. Skips the methods that this engine lacks. */
function hiding(prototype: object, names: readonly string[]): readonly (readonly [string, PropertyDescriptor])[] {
  return names
    .filter((name) => name in prototype)
    .map((name) => [name, { value: announcing(Reflect.get(prototype, name)), writable: true, configurable: true }]);
}

const MAP_METHODS = /* @__PURE__ */ hiding(Map.prototype, [
  "set",
  "delete",
  "clear",
  "getOrInsert",
  "getOrInsertComputed",
]);
const SET_METHODS = /* @__PURE__ */ hiding(Set.prototype, ["add", "delete", "clear"]);

/** The original setters of `Date.prototype` while it is patched. There are too many to override on each date. */
let dateSetters: { readonly prototype: object; readonly real: readonly (readonly [string, Method])[] } | undefined;

function trapDateSetters(date: object): typeof dateSetters {
  let prototype = date;
  while (!Object.hasOwn(prototype, "setTime")) prototype = Object.getPrototypeOf(prototype);
  const names = Object.getOwnPropertyNames(prototype).filter((name) => name.startsWith("set"));
  const real = names.map((name) => [name, Reflect.get(prototype, name)] as const);
  for (const [name, setter] of real) Reflect.set(prototype, name, announcing(setter));
  return { prototype, real };
}

/** Restores `Date.prototype`. Called when the handler has returned. */
export function endTraps(): void {
  probedTraps = probedTarget = undefined;
  if (dateSetters === undefined) return;
  for (const [name, setter] of dateSetters.real) Reflect.set(dateSetters.prototype, name, setter);
  dateSetters = undefined;
}
