/**
 * Finds the values in a machine's state that would not survive a snapshot, such as functions and class instances, so
 * that the node can warn the user. It calls no getter, because that could change the state.
 * @module
 */
import { rowsOf } from "../../machine/tables/table.ts";
import { hasTables } from "../../machine/tables/table-state.ts";
import { builtInName, encodeValue, isBytes, STATE_DEPTH, stepName } from "../../protocol/codec/values.ts";
import { isBuffer } from "../../util/buffers.ts";
import { indexesOf } from "../../util/holes.ts";

/** Bounds the search. It also runs after `migrate`, on a node that is serving and must not pause for long. */
export const MAX_EXAMINED_VALUES = 10_000;
/** Longer arrays are not checked for named fields, because `Object.keys` would also list every index. */
const MAX_LISTED_ITEMS = 256;
const MAX_PATH_LENGTH = 200;

interface Place {
  readonly value: unknown;
  readonly key?: unknown;
  readonly parent?: Place;
}

type Entry = readonly [key: unknown, value: unknown, flaw?: string];

/** Yields a description of each flaw. Breadth-first, so one large collection cannot use up the search's budget. */
export function* flawsOf(state: unknown): Generator<string> {
  const queue: Place[] = [{ value: state }];
  const seen = new Set([state]);
  // The nesting limit applies only to the plain fields of a state that also has tables.
  const isTree = typeof state === "object" && state !== null && hasTables(state);
  let examined = 0;
  for (const place of queue) {
    const entries = entriesOf(place.value);
    const refusal =
      (isTree ? nestingFlaw(place) : undefined) ?? (entries === undefined ? codecFlaw : subclassFlaw)(place.value);
    if (refusal !== undefined) yield `${pathOf(place)} ${refusal}`;
    if (refusal !== undefined || entries === undefined || examined >= MAX_EXAMINED_VALUES) continue;
    for (const [key, value, flaw] of entries) {
      if (++examined > MAX_EXAMINED_VALUES) break;
      const isTable = place.parent === undefined && rowsOf(value) !== undefined;
      if (flaw !== undefined) yield `${pathOf({ value, key, parent: place })} ${flaw}`;
      else if (isTable || isAlwaysEncodable(value) || (typeof value === "object" && seen.has(value))) continue;
      else queue.push({ value, key, parent: place });
      seen.add(value);
    }
  }
}

function isAlwaysEncodable(value: unknown): boolean {
  return value === null || ["undefined", "boolean", "number", "string"].includes(typeof value);
}

/** Returns the children of a value that the codec encodes as a container; `undefined` for any other value. */
function entriesOf(value: unknown): Iterable<Entry> | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  if (Array.isArray(value)) return itemsOf(value);
  if (isBytes(value)) return [];
  const prototype: object | null = Object.getPrototypeOf(value);
  const kind = prototype === null || prototype === Object.prototype ? "Object" : builtInName(prototype);
  if (kind === "Object") return fieldsOf(value);
  return kind === "Map" || kind === "Set" ? membersOf(value as Map<unknown, unknown>, kind) : undefined;
}

function* itemsOf(array: readonly unknown[]): Generator<Entry> {
  let index = 0;
  for (; index < array.length && index in array; index++) yield propertyOf(array, index);
  for (const later of indexesOf(array, index)) yield propertyOf(array, later);
  if (array.length > MAX_LISTED_ITEMS) return;
  for (const key of Object.keys(array))
    if (!/^(0|[1-9]\d*)$/.test(key)) yield [key, undefined, "is a named field of an array, and is not saved"];
}

function* fieldsOf(object: object): Generator<Entry> {
  for (const key of Reflect.ownKeys(object)) {
    // Skip non-enumerable symbols. They are metadata, as on a module namespace or an object parsed from TOML.
    if (typeof key === "string" || Object.prototype.propertyIsEnumerable.call(object, key))
      yield propertyOf(object, key);
  }
}

function* membersOf(collection: ReadonlyMap<unknown, unknown>, kind: "Map" | "Set"): Generator<Entry> {
  let index = 0;
  for (const [key, value] of collection.entries()) {
    if (kind === "Map" && !isAlwaysEncodable(key)) yield [key, key];
    yield [kind === "Map" ? key : index++, value];
  }
}

function propertyOf(object: object, key: PropertyKey): Entry {
  const { value, get, set, enumerable } = Object.getOwnPropertyDescriptor(object, key) ?? {};
  if (typeof key === "symbol") return [key, value, "has a symbol as its key, and is not saved"];
  if (typeof key === "string" && !enumerable) return [key, value, "is not enumerable, and is not saved"];
  return get || set ? [key, value, `is a ${get ? "getter" : "setter"}, and is saved as a constant`] : [key, value];
}

function nestingFlaw({ value, parent }: Place): string | undefined {
  if (typeof value !== "object") return undefined;
  for (let outer = parent, depth = 1; outer !== undefined; outer = outer.parent, depth++)
    if (depth === STATE_DEPTH) return `cannot be encoded: more than ${STATE_DEPTH} levels`;
  return undefined;
}

/** Subclasses of `Array` and `Uint8Array` can be encoded, but lose their class, except for `Buffer`. */
function subclassFlaw(value: unknown): string | undefined {
  if (isBuffer(value)) return undefined;
  const base = Array.isArray(value) ? "Array" : isBytes(value as object) ? "Uint8Array" : undefined;
  const prototype: object | null = Object.getPrototypeOf(value);
  // With frozen intrinsics, `builtInName` recognizes no prototype.
  if (prototype === Array.prototype || prototype === Uint8Array.prototype) return undefined;
  if (base === undefined || prototype === null || builtInName(prototype) === base) return undefined;
  return `is an instance of ${prototype.constructor?.name || "a subclass"}, and comes back as a plain ${base}`;
}

function codecFlaw(value: unknown): string | undefined {
  // Fake timers create a `Date` subclass, which the codec refuses once they are uninstalled. Do not report it.
  if (value instanceof Date) return undefined;
  try {
    return void encodeValue(value);
  } catch (error) {
    return (error as Error).message.replace(/^value /, "");
  }
}

function pathOf({ key, parent }: Place): string {
  const path = parent === undefined ? "state" : pathOf(parent) + stepName(key);
  return path.length > MAX_PATH_LENGTH ? `${path.slice(0, MAX_PATH_LENGTH)}…` : path;
}
