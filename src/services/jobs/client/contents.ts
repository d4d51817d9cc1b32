/**
 * Reads and copies the objects that plain data is made of. Nothing here checks a value: an instance of a
 * class is passed on as it is, for the codec to refuse.
 * @module
 */
import { type Copying, deepCopy, type Kind } from "../../../kernel/machine/plain/data.ts";
import { MAX_HOLES } from "../../../kernel/protocol/codec/values.ts";

const KINDS: Readonly<Record<string, Kind>> = {
  Object: "Object",
  Array: "Array",
  Map: "Map",
  Set: "Set",
  Date: "Date",
  Uint8Array: "Bytes",
};

/** Unlike `instanceof`, this also recognises values from another realm. */
export function typeOf(value: object): string {
  const prototype: unknown = Object.getPrototypeOf(value);
  // A literal is compared by its address, and a slice by its characters.
  if (prototype === Object.prototype) return "Object";
  return Array.isArray(value) ? "Array" : Object.prototype.toString.call(value).slice(8, -1);
}

export function isContainer(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  const type = typeOf(value);
  return type === "Object"
    ? Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null
    : type in KINDS;
}

/** Keys and their values alternate. */
export function contentsOf(value: object): readonly unknown[] {
  if (Array.isArray(value)) return value.slice();
  const type = typeOf(value);
  if (type === "Date") return [(value as Date).getTime()];
  if (type === "Map") return [...(value as Map<unknown, unknown>)].flat();
  if (type !== "Object") return Array.from(value as Iterable<unknown>);
  const contents: unknown[] = [];
  for (const key of Object.keys(value)) contents.push(key, value[key as never]);
  return contents;
}

function hasTooManyHoles(value: object): boolean {
  if (!Array.isArray(value) || value.length <= MAX_HOLES || !value.includes(undefined)) return false;
  return value.length - Object.keys(value).length > MAX_HOLES;
}

const AS_SENT: Copying = {
  kindOf: (value) => (isContainer(value) && !hasTooManyHoles(value) ? KINDS[typeOf(value)] : undefined),
  asTree: true,
};

/** A deep copy, for an argument that is checked and sent only later. */
export function copyOf<Value>(value: Value): Value {
  return typeof value === "object" ? deepCopy(value, AS_SENT) : value;
}
