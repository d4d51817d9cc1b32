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

/** The owners of collections, dates and bytes. A proxy tells its owner through `probed`, which is cheaper. */
const owners: WeakMap<object, AnyTraps> = /* @__PURE__ */ new WeakMap();

/** What the last `Object.isExtensible` has found behind a row's proxy. */
let probedTraps: AnyTraps | undefined;
let probedTarget: object | undefined;

/** The traps of the row with which this object was decoded; `undefined` if that row has none. */
export function trapsOf<Listener extends TrapListener>(part: object): RowTraps<Listener> | undefined {
  return (targetOf(part) === part ? owners.get(part) : probedTraps) as RowTraps<Listener> | undefined;
}

function targetOf(value: object): object {
  probedTarget = value;
  Object.isExtensible(value);
  return probedTarget;
}

/** A handler's own proxy around a row passes the probe on, but may show other data. */
function dataOf(value: object): object {
  const target = targetOf(value);
  return target !== value && probedTraps!.isProxyOf(value, target) ? target : value;
}

/** The same data for the codec, which is slow on proxies. It looks behind a row, and behind the fields of a spread. */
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
 * An object or array becomes a proxy when the handler takes it. Native functions refuse a proxy of a collection or a
 * date, so those stay real, and the methods that change them are replaced.
 */
export class RowTraps<Listener extends TrapListener> implements ProxyHandler<object> {
  readonly listener: Listener;
  /** What the handler gets. */
  readonly row: object;
  /** Whether the handler has taken bytes from the row. */
  hasBytes = false;
  /** Whether the handler has put an object into the row, which then may change without a trap. */
  hasForeignParts = false;
  /** What the handler gets for each object that it has taken from the row, or put there. */
  #taken: Map<object, object> | undefined;

  constructor(decoded: object, listener: Listener) {
    this.listener = listener;
    this.row = this.#trapped(decoded) as object;
  }

  /** False for the proxies inside a collection, which are not remembered. */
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
    // The usual assignment skips the slow way through `defineProperty`.
    if (!Object.hasOwn(target, key) || targetOf(Object(receiver)) !== target)
      return Reflect.set(target, key, value, receiver);
    this.#receive(value);
    return Reflect.set(target, key, value);
  }

  defineProperty(target: object, key: string | symbol, descriptor: PropertyDescriptor): boolean {
    // A proxy may give a frozen field only as its target has it.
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

/** Fields that hide these methods of the prototype. Not every engine has each of them. */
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

/** The real setters of dates, while they are replaced. There are too many to hide them on each date. */
let dateSetters: { readonly prototype: object; readonly real: readonly (readonly [string, Method])[] } | undefined;

function trapDateSetters(date: object): typeof dateSetters {
  let prototype = date;
  while (!Object.hasOwn(prototype, "setTime")) prototype = Object.getPrototypeOf(prototype);
  const names = Object.getOwnPropertyNames(prototype).filter((name) => name.startsWith("set"));
  const real = names.map((name) => [name, Reflect.get(prototype, name)] as const);
  for (const [name, setter] of real) Reflect.set(prototype, name, announcing(setter));
  return { prototype, real };
}

/** The handler has returned. */
export function endTraps(): void {
  probedTraps = probedTarget = undefined;
  if (dateSetters === undefined) return;
  for (const [name, setter] of dateSetters.real) Reflect.set(dateSetters.prototype, name, setter);
  dateSetters = undefined;
}
