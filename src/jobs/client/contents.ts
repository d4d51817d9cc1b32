/**
 * Reads and copies the objects that plain data is made of. Nothing here checks a value: an instance of a
 * class is passed on as it is, for the codec to refuse.
 * @module
 */
import { MAX_VALUE_DEPTH } from "../machine/limits.ts";

const EMPTY: Readonly<Record<string, (value: never) => object>> = {
  Object: (value: object) => Object.create(Object.getPrototypeOf(value)),
  Array: () => [],
  Map: () => new Map(),
  Set: () => new Set(),
  Date: () => new Date(0),
  // The `slice` of a `Buffer` shares its bytes.
  Uint8Array: (value: Uint8Array) => Uint8Array.prototype.slice.call(value),
};

/** Unlike `instanceof`, this also recognises values from another realm. */
export const typeOf = (value: object): string =>
  Object.getPrototypeOf(value) === Object.prototype ? "Object" : Object.prototype.toString.call(value).slice(8, -1);

export function isContainer(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  const type = typeOf(value);
  return type === "Object"
    ? Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null
    : type in EMPTY;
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

/** Gives an empty container its contents. */
function fill(value: object, contents: readonly unknown[]): void {
  const type = typeOf(value);
  if (type === "Date") return void (value as Date).setTime(contents[0] as number);
  if (type === "Array") return void Object.assign(value, contents, { length: contents.length });
  for (let index = 0; index < contents.length; index += type === "Set" ? 1 : 2) {
    const [key, part] = [contents[index], contents[index + 1]];
    if (type === "Set") (value as Set<unknown>).add(key);
    else if (type === "Map") (value as Map<unknown, unknown>).set(key, part);
    else
      Reflect.defineProperty(value, key as string, {
        value: part,
        writable: true,
        enumerable: true,
        configurable: true,
      });
  }
}

/** A deep copy, for an argument that is checked and sent only later. It ends at a cycle, which the codec refuses. */
export function copyOf<Value>(value: Value, outer: readonly object[] = []): Value {
  if (!isContainer(value) || outer.length > 2 * MAX_VALUE_DEPTH || outer.includes(value)) return value;
  const copy = EMPTY[typeOf(value)]!(value as never);
  const path = [...outer, value];
  if (!ArrayBuffer.isView(value))
    fill(
      copy,
      contentsOf(value).map((part) => copyOf(part, path)),
    );
  return copy as Value;
}
