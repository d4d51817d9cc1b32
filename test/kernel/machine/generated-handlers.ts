// Generates what handlers do to a plain state. One program runs on guards, on real objects and on earlier releases.
import * as assert from "uvu/assert";
import { Random } from "../../../src/testing/simulator/world/random.ts";

const KEYS = ["a", "b", "c", "7", "2", "length", "size"];
/** Words of users that an ordinary object would inherit. */
const WORDS = ["__proto__", "toString"];

// biome-ignore lint/suspicious/noExplicitAny: one program runs on proxies and on real objects
export type Any = any;

export const isObject = (value: unknown) => typeof value === "object" && value !== null;

/** All that a handler can observe, including the order of entries, empty slots, and which objects are the same. */
export function described(value: Any, numbers = new Map()): unknown {
  if (!isObject(value)) return value;
  if (numbers.has(value)) return `object ${numbers.get(value)}`;
  numbers.set(value, numbers.size);
  if (value instanceof Date) return `date ${value.getTime()}`;
  if (value instanceof Uint8Array) return `${value.constructor.name} ${new TextDecoder("latin1").decode(value)}`;
  const children = childrenOf(value).map((child) => described(child, numbers));
  const slots = Array.isArray(value) ? ` ${Object.keys(value)} of ${value.length}` : "";
  return `${Object.getPrototypeOf(value)?.constructor.name}${slots}(${children.map((child) => `${typeof child} ${child}`)})`;
}

export function childrenOf(value: Any): Any[] {
  if (value instanceof Date || value instanceof Uint8Array) return [];
  if (value instanceof Map) return [...value].flat();
  if (Array.isArray(value)) return Object.values(value);
  return Symbol.iterator in value ? [...value] : Object.entries(value).flat();
}

/** Against the standard, V8 leaves the length writable when it freezes an empty array that is already sealed. */
function freeze(object: object): void {
  Object.freeze(object);
  if (Array.isArray(object)) Object.defineProperty(object, "length", { writable: false });
}

const RESTRICTIONS: ((object: object) => unknown)[] = [freeze, Object.seal, Object.preventExtensions];

function isRefused(operation: () => unknown): boolean {
  try {
    operation();
    return false;
  } catch (error) {
    assert.instance(error, TypeError);
    return true;
  }
}

/** What a handler may pass to `JSON.stringify` for an object: that object, or a view of its own. */
const VIEWS: ((object: Any) => unknown)[] = [
  (object) => object,
  (object) => [1, object, { object }],
  (object) => Object.assign([object], { toJSON: () => "a list" }),
  (object) => ({ toJSON: () => typeof object.toJSON }),
  (object) => Object.create(object, { own: { value: 1, enumerable: true } }),
  (object) => redacted(object),
  (object) => [redacted(object)],
];

function redacted(object: Any): unknown {
  const get = (_: unknown, key: string | symbol) => {
    const value = object[key];
    return key === "a" || key === "0" ? "hidden" : typeof value === "function" ? value.bind(object) : value;
  };
  return new Proxy(object, { get });
}

/** Runs generated operations, and returns what they read. `held` gets every object that they came by. */
export function operate(state: Any, seed: number, held: Any[] = []): unknown[] {
  const random = new Random(seed);
  const small = () => random.integer(-2, 5);
  const far = () => random.pick([8, 8, 30, 30, 200, 1100, 5100]) + small();
  const times = (operation: () => unknown) => Array.from({ length: random.pick([3, 3, 20, 20, 90, 700]) }, operation);
  const seen: unknown[] = [];
  held.push(state);
  const see = (value: Any) => {
    if (isObject(value) && !held.includes(value)) held.push(value);
    seen.push(isObject(value) ? `held ${held.indexOf(value)}` : value);
    return value;
  };
  const created = (): Any =>
    random.pick<() => Any>([
      () => ({ b: any(), a: small() }),
      () => [small(), any(), small()],
      () => Object.assign([], { [small() + 2]: any(), [far()]: small() }),
      () => Array.from({ length: random.pick([40, 150]) }, (_, at) => at),
      () =>
        new Map([
          [any(), any()],
          [1, 2],
          ["a", 3],
        ]),
      () => new Set([small(), any(), "b"]),
      () => new Date(small()),
      () => new Uint8Array(random.pick([3, 301])),
      () => Buffer.from("x".repeat(random.pick([3, 301]))),
      () => Object.assign(Object.create(null), { a: any() }),
    ])();
  const any = (): Any =>
    random.pick<() => Any>([
      small,
      small,
      () => random.pick([...KEYS, undefined, null, Number.NaN, 1n]),
      () => random.pick(held),
      () => see(created()),
    ])();
  const key = () => random.pick(KEYS);
  const some = () => Array.from({ length: random.integer(0, 3) }, any);
  const rank = (item: unknown) => (typeof item === "number" ? item || 0 : 9);
  const loop = (items: Iterable<Any>, change: () => void) => {
    let left = 8;
    for (const item of items) {
      see(item);
      if (random.chance(0.4)) change();
      if (--left === 0) break;
    }
  };
  const onObject = (object: Any) => [
    () => (object[key()] = any()),
    () => (object[key()] = any()),
    () => see(delete object[key()]),
    () =>
      times((name = `f${random.integer(0, 20)}`) =>
        random.chance(0.2) ? delete object[name] : (object[name] = small()),
      ),
    () => see(object[key()]),
    () => see(key() in object),
    () => see(Object.keys(object).join()),
    () => Object.assign(object, { c: any() }),
    () => see({ ...object }),
    () => see({ ...Object.assign(Object.create(object), { [key()]: any() }) }),
    () => (new Proxy(object, {})[key()] = any()),
    (word = random.pick(WORDS)) =>
      Object.getPrototypeOf(object) === null && [see(object[word]), (object[word] = any())],
  ];
  const onArray = (array: Any[]) => [
    () => see(array.push(...some())),
    () => see(array.unshift(...some())),
    () => see(array.pop()),
    () => see(array.shift()),
    () => array.splice(small(), small(), ...some()).forEach(see),
    () => see(array.splice(small())),
    () => (array[random.integer(0, array.length + 2)] = any()),
    () => (array.length = random.integer(0, 6)),
    () => see(delete array[random.integer(0, 4)]),
    () => (array[far()] = any()),
    () => (array.length = far()),
    () => see(delete array[Number(random.pick(["0", ...Object.keys(array)]))]),
    () => see(array.sort((a, b) => rank(a) - rank(b))),
    () => see(array.reverse()),
    () => see(array.fill(any(), small(), small())),
    () => see(array.copyWithin(small(), small())),
    () => seen.push(array.indexOf(any()), array.includes(any()), array.lastIndexOf(any()), array.length),
    () => see(array.filter(isObject)),
    () => see(array.map((item) => item).concat(array)),
    () => see(array.find(isObject)),
    () => see(array.at(small())),
    () => see(array.slice(small(), small())),
    () => see(array.toSorted((a, b) => rank(a) - rank(b))),
    () => see(array.flatMap((item, at) => [item, at])),
    () => see(array.findLast(isObject)),
    () => seen.push(array.findLastIndex(isObject), array.some(isObject), array.every(isObject)),
    () => see(array.reduce((last, item) => (isObject(item) ? item : last), 0)),
    () => Object.keys(array).length > 0 && see(array.reduceRight((last, item) => (isObject(item) ? item : last))),
    () => loop(array.entries(), () => random.pick(onArray(array).slice(0, 5))()),
    () => loop(array, () => random.pick(onArray(array).slice(0, 5))()),
    () => times(() => random.pick(onArray(array).slice(0, 4))()),
    () => times(() => (array[random.integer(0, 60)] = random.chance(0.9) ? small() : any())),
    () => see(array.splice(far(), far(), ...some())),
    () => see(array.slice(random.pick([small, far])(), random.pick([small, far, () => undefined])())),
    (item = random.pick([undefined, ...childrenOf(array)]), from = random.pick([small, far])()) =>
      seen.push(array.indexOf(item, from), array.includes(item, from), array.lastIndexOf(item, from)),
    (name = random.pick(["forEach", "map", "flatMap", "filter", "some", "reduceRight"]), left = 6) => {
      const visit = (...given: Any[]) => {
        seen.push(given.at(-2));
        if (left-- > 0) random.pick(onArray(array).slice(0, 12))();
      };
      see(array[name](visit, undefined));
    },
  ];
  const onCollection = (collection: Any) => {
    const member = () => (random.chance(0.6) ? random.pick([0, ...collection.keys()]) : any());
    const changes = [
      () => see(collection instanceof Map ? collection.set(member(), any()) : collection.add(member())),
      () => see(collection instanceof Map ? collection.set(any(), any()) : collection.add(any())),
      () => see(collection.delete(member())),
      () => random.chance(0.2) && collection.clear(),
    ];
    const change = () => random.pick(changes)();
    return [
      ...changes,
      () => seen.push(collection.has(member()), collection.size),
      () => see(collection.get?.(member())),
      () => loop(collection.keys(), change),
      () => loop(collection.values(), change),
      () => collection.forEach((value: Any, key: Any) => void [value, key].map(see)),
      () => see(new collection.constructor(collection)),
    ];
  };
  const operationsOn = (object: Any): (() => unknown)[] => {
    if (object instanceof Date) return [() => see(object.setTime(small())), () => see(object.getTime())];
    if (object instanceof Uint8Array)
      return [() => object[random.pick([0, 2, 300])]++, () => object.subarray(1).fill(small()), () => see(object[2])];
    if (Array.isArray(object)) return onArray(object);
    return object instanceof Map || object instanceof Set ? onCollection(object) : onObject(object);
  };
  for (let left = random.integer(1, 25); left > 0; left--) {
    const object = random.pick(held);
    if (random.chance(0.35)) childrenOf(object).forEach(see);
    else if (random.chance(0.03)) seen.push(described(see(structuredClone(object))));
    else if (random.chance(0.05)) isRefused(() => seen.push(JSON.stringify(random.pick(VIEWS)(object))));
    else if (random.chance(0.04) && !(object instanceof Uint8Array)) random.pick(RESTRICTIONS)(object);
    else if (Object.isExtensible(object)) random.pick(operationsOn(object))();
    else if (isRefused(random.pick(operationsOn(object)))) seen.push("refused");
  }
  seen.push(described(state));
  return seen;
}
