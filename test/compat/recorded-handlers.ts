// The users' handlers of the recorded logs. A log holds only their seeds, so they must never change: an edit here is an
// edit of a deployed machine. A test that needs other operations has a generator of its own.
import { Random } from "../../src/testing/simulator/world/random.ts";

// biome-ignore lint/suspicious/noExplicitAny: the handlers work on values of every kind
type Any = any;

const KEYS = ["a", "b", "c", "7", "2", "length", "size"];

const isObject = (value: unknown) => typeof value === "object" && value !== null;

/** All that a handler can observe, including the order of entries and which objects are the same. */
export function described(value: Any, numbers = new Map()): unknown {
  if (!isObject(value)) return value;
  if (numbers.has(value)) return `object ${numbers.get(value)}`;
  numbers.set(value, numbers.size);
  if (value instanceof Date) return `date ${value.getTime()}`;
  if (value instanceof Uint8Array) return `bytes ${value.join(" ")}`;
  const children = childrenOf(value).map((child) => described(child, numbers));
  return `${Object.getPrototypeOf(value)?.constructor.name}(${children.map((child) => `${typeof child} ${child}`)})`;
}

function childrenOf(value: Any): Any[] {
  if (value instanceof Date || value instanceof Uint8Array) return [];
  if (value instanceof Map) return [...value].flat();
  return Symbol.iterator in value ? [...value] : Object.entries(value).flat();
}

function isRefused(operation: () => unknown): boolean {
  try {
    operation();
    return false;
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return true;
  }
}

/** Against the standard, V8 leaves the length writable when it freezes an empty array that is already sealed. */
function freeze(object: object): void {
  Object.freeze(object);
  if (Array.isArray(object)) Object.defineProperty(object, "length", { writable: false });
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

export const operateWidely = (state: Any, seed: number) => operate(state, seed, true);

/**
 * Runs generated operations, and returns what they read. `isWide` adds buffers, objects without a prototype, proxies,
 * JSON and further methods of arrays.
 */
export function operate(state: Any, seed: number, isWide = false): unknown[] {
  const random = new Random(seed);
  const wide = (...operations: (() => unknown)[]) => (isWide ? operations : []);
  const held: Any[] = [];
  const small = () => random.integer(-2, 5);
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
      () =>
        new Map([
          [any(), any()],
          [1, 2],
          ["a", 3],
        ]),
      () => new Set([small(), any(), "b"]),
      () => new Date(small()),
      () => new Uint8Array(random.pick([3, 301])),
      ...wide(
        () => Buffer.from("x".repeat(random.pick([3, 301]))),
        () => Object.assign(Object.create(null), { a: any() }),
      ),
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
    () => see(object[key()]),
    () => see(key() in object),
    () => see(Object.keys(object).join()),
    () => Object.assign(object, { c: any() }),
    () => see({ ...object }),
    ...wide(
      () => see({ ...Object.assign(Object.create(object), { [key()]: any() }) }),
      () => (new Proxy(object, {})[key()] = any()),
      (word = random.pick(["__proto__", "toString"])) =>
        Object.getPrototypeOf(object) === null && [see(object[word]), (object[word] = any())],
    ),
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
    () => see(array.sort((a, b) => rank(a) - rank(b))),
    () => see(array.reverse()),
    () => see(array.fill(any(), small(), small())),
    () => see(array.copyWithin(small(), small())),
    () => seen.push(array.indexOf(any()), array.includes(any()), array.lastIndexOf(any()), array.length),
    () => see(array.filter(isObject)),
    () => see(array.map((item) => item).concat(array)),
    () => see(array.find(isObject)),
    () => see(array.at(small())),
    () => loop(array, () => random.pick(onArray(array).slice(0, 5))()),
    ...wide(
      () => see(array.slice(small(), small())),
      () => see(array.toSorted((a, b) => rank(a) - rank(b))),
      () => see(array.flatMap((item, at) => [item, at])),
      () => see(array.findLast(isObject)),
      () => seen.push(array.findLastIndex(isObject), array.some(isObject), array.every(isObject)),
      () => see(array.reduce((last, item) => (isObject(item) ? item : last), 0)),
      () => Object.keys(array).length > 0 && see(array.reduceRight((last, item) => (isObject(item) ? item : last))),
      () => loop(array.entries(), () => random.pick(onArray(array).slice(0, 5))()),
      () => seen.push(array.map(Buffer.isBuffer).join()),
    ),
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
    else if (isWide && random.chance(0.05)) isRefused(() => seen.push(JSON.stringify(random.pick(VIEWS)(object))));
    else if (random.chance(0.04) && !(object instanceof Uint8Array))
      random.pick([isWide ? freeze : Object.freeze, Object.seal, Object.preventExtensions])(object);
    else if (Object.isExtensible(object)) random.pick(operationsOn(object))();
    else if (isRefused(random.pick(operationsOn(object)))) seen.push("refused");
  }
  seen.push(described(state));
  return seen;
}

/** What ordinary programs do with a shop's state, and values that 0.14.0 stores as another kind. */
export function trade(state: Any, seed: number): unknown {
  const random = new Random(seed);
  const id = () => `u${random.integer(0, 40)}`;
  const user = () => state.users.get(id()) ?? state.owner;
  const join = () => {
    const joined = { name: id(), cents: 5, tags: new Set(), since: new Date(), photo: new Uint8Array(4), orders: [] };
    state.users.set(joined.name, joined);
    state.queue.push(joined);
  };
  const actions = [
    join,
    () => Array.from({ length: 30 }, join).length,
    () => state.users.delete(id()),
    () => (user().cents += Math.floor(Math.random() * 100)),
    () => user().tags.add(id()).size,
    () => user().orders.push({ at: Date.now(), lines: [{ sku: id() }] }),
    () => user().since.setTime(Date.now()),
    () => user().photo.fill(random.integer(0, 255), 1).length,
    () => void (state.owner = user()),
    () => void (state.byName[id()] = user()),
    () => delete state.byName[id()],
    () => state.queue.shift()?.cents,
    () => state.queue.sort((a, b) => a.cents - b.cents).length,
    () => (state.queue = state.queue.filter(({ cents }) => cents % 3 > 0)).length,
    () => state.queue.map((one) => one.cents++),
    () => [...state.users.values()].reduce((sum, { cents }) => sum + cents, 0),
    () => void (state.users = new Map([...state.users].reverse())),
    () => void (state.owner = { ...user(), cents: 0 }),
    () => void (state.copy = structuredClone(user())),
    () => JSON.stringify(state.byName).length,
    () => state.queue.slice(0, 3),
    () => void (state.odd = Object.assign(Object.create(null), { word: 1 })),
    () => void (state.odd = Buffer.from(id())),
    () => void (state.odd = /u(?<number>\d)/.exec(id())),
    () => [typeof state.odd?.toString, state.odd instanceof Buffer, state.odd?.index],
  ];
  return Array.from({ length: random.integer(1, 5) }, () => random.pick(actions)());
}

/** Writes rows and fields, and sometimes changes a row without storing it. */
export function book(state: Any, seed: number): unknown {
  const random = new Random(seed);
  const { accounts, history } = state;
  const key = () => random.integer(0, 9);
  const read = (at = key()) => accounts.get(at) ?? { cents: 0, tags: new Set(), seen: new Map(), notes: [] };
  const change = (row: Any) => {
    random.pick([
      () => row.cents++,
      () => row.tags.add(key()),
      () => row.seen.set(key(), new Date()),
      () => row.notes.push({ bytes: Uint8Array.of(key()), luck: Math.random() }),
      () => row.notes[0]?.bytes.fill(key()),
    ])();
    return row;
  };
  const update = (at = key()) => accounts.set(at, change(read(at))).size;
  // More than 0.14.0 watches for lost changes.
  const readMuch = () => {
    state.blobs.set(0, "x".repeat(50_000));
    for (let count = 0; count < 50; count++) state.blobs.get(0);
    return state.blobs.delete(0);
  };
  const actions: [number, () => unknown][] = [
    [6, update],
    [1, () => accounts.delete(key())],
    [1, () => accounts.set(key(), change(read())).size],
    [1, () => [...accounts].map(([at, row]) => accounts.set(at, change(row)).size)],
    [1, () => history.set(["a", state.count++], { before: read() }).size],
    [1, () => [...history.reversed(["a"])].length],
    [1, () => [...accounts.reversed(key())].map(([at]) => at)],
    [1, () => state.settings.list.push(key())],
    [1, () => structuredClone(read())],
    [1, read],
    [0.2, () => history.clear()],
    [0.5, () => change(read())],
    [0.3, (at = key(), row = change(read(at))) => [readMuch(), accounts.set(at, row).size]],
    [0.3, (row = read()) => [readMuch(), change(row)]],
    [0.3, () => [change(read()), readMuch()]],
  ];
  return Array.from({ length: random.integer(1, 4) }, () => random.weighted(actions)());
}
