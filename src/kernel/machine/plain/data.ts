/**
 * Classifies and copies the objects that may be part of a machine's state: plain objects, arrays, maps, sets, dates and
 * bytes. A snapshot can store no other kind.
 * @module
 */
import { builtInName, isBytes, MAX_HOLES } from "../../protocol/codec/values.ts";
import { isBuffer, turnIntoBuffer } from "../../util/buffers.ts";
import { indexesIfHoles, lengthen } from "../../util/holes.ts";

export const FEW_ITEMS = 16;

export type Kind = "Object" | "Array" | "Map" | "Set" | "Date" | "Bytes";

export type Fields = Record<string, unknown>;

export function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** `undefined` for an object that the codec refuses. */
export function kindOf(value: object): Kind | undefined {
  if (Array.isArray(value)) return "Array";
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return "Object";
  if (prototype === Map.prototype) return "Map";
  if (prototype === Set.prototype) return "Set";
  // Fake timers make dates of a subclass.
  if (value instanceof Date) return "Date";
  if (isBytes(value)) return "Bytes";
  // Another realm has its own prototypes.
  const name = builtInName(prototype);
  return name === "Object" || name === "Map" || name === "Set" || name === "Date" ? name : undefined;
}

/** Assigning to `__proto__` would change the prototype instead. */
export function setField(object: Fields, key: string, value: unknown): void {
  if (key !== "__proto__") object[key] = value;
  else Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
}

/** Returns an empty container of this kind, or a full copy of a date or byte array, with the standard prototype. */
export function shellOf(value: object, kind: Kind): object {
  if (kind === "Object") return {};
  // Preallocate a short array, because the first `push` would reserve 17 slots.
  if (kind === "Array") return new Array(Math.min((value as unknown[]).length, FEW_ITEMS));
  if (kind === "Date") return new Date((value as Date).getTime());
  if (kind === "Bytes") return new Uint8Array(value as Uint8Array);
  return kind === "Map" ? new Map() : new Set();
}

/** Like `shellOf`, but an object without a prototype and a `Buffer` stay what they are. */
export function exactShellOf(value: object, kind: Kind): object {
  const shell = shellOf(value, kind);
  if (kind === "Bytes" && isBuffer(value)) return turnIntoBuffer(shell as Uint8Array);
  return kind === "Object" && Object.getPrototypeOf(value) === null ? withoutPrototype() : shell;
}

/** Not `Object.create(null)`, which V8 stores as a hash table however few fields it has. */
export function withoutPrototype(): Fields {
  return Object.setPrototypeOf({}, null);
}

/**
 * Copies the children of `source` into `shell`, in encoding order, passing each through `convert`. `convert` also gets
 * a field's key, or the index in an array with holes. Without `keepsHoles`, holes become `undefined`.
 */
export function fill(
  shell: object,
  source: object,
  kind: Kind,
  convert: (child: unknown, key?: string | number) => unknown,
  keepsHoles: boolean = false,
): object {
  const indexes = keepsHoles ? indexesIfHoles(source) : undefined;
  if (kind === "Object") {
    for (const key of Object.keys(source)) setField(shell as Fields, key, convert((source as Fields)[key], key));
  } else if (indexes !== undefined) {
    const copy = lengthen(shell as unknown[], (source as unknown[]).length, indexes.length);
    for (const index of indexes) copy[index] = convert((source as unknown[])[index], index);
  } else if (kind === "Array") {
    const items = source as readonly unknown[];
    for (let index = 0, holes = 0; index < items.length; index++) {
      const item = items[index];
      if (item === undefined && !(index in items)) checkHoles(++holes);
      (shell as unknown[])[index] = convert(item);
    }
  } else if (kind === "Map") {
    for (const [key, child] of source as Map<unknown, unknown>)
      (shell as Map<unknown, unknown>).set(convert(key), convert(child));
  } else if (kind === "Set") {
    for (const member of source as Set<unknown>) (shell as Set<unknown>).add(convert(member));
  }
  return shell;
}

export function checkHoles(count: number, max: number = MAX_HOLES): void {
  if (count > max) throw new TypeError(`an array with more than ${max} empty slots cannot be stored`);
}

/** How `deepCopy` treats each object. */
export interface Copying {
  /** The object whose contents to copy. By default the object itself. */
  readonly sourceOf?: (value: object) => object;
  /** Returns `undefined` for an object that is to be shared instead of copied. */
  readonly kindOf?: (source: object) => Kind | undefined;
  readonly shellOf?: (source: object, kind: Kind) => object;
  /** Copies a shared object once per reference, as encoding does. Objects beyond the depth limit are not copied. */
  readonly asTree?: boolean;
  readonly keepsHoles?: boolean;
}

/** Objects below this level are filled later, so that a long chain cannot overflow the stack. */
const MAX_RECURSION = 512;

/** Copies plain data, and preserves shared references and cycles. Any other object is shared with the original. */
export function deepCopy<Value>(root: Value, how: Copying = {}): Value {
  const { sourceOf, kindOf: kindFor = kindOf, shellOf: shellFor = exactShellOf, asTree = false, keepsHoles } = how;
  const copies = new Map<object, object>();
  const postponed: (() => void)[] = [];
  let level = 0;
  const copy = (value: unknown): unknown => {
    if (!isObject(value) || (asTree && level === MAX_RECURSION - 1)) return value;
    const known = copies.get(value);
    if (known !== undefined) return known;
    const source = sourceOf?.(value) ?? value;
    const kind = kindFor(source);
    if (kind === undefined) return value;
    const shell = shellFor(source, kind);
    copies.set(value, shell);
    if (++level < MAX_RECURSION) fill(shell, source, kind, copy, keepsHoles);
    else postponed.push(() => fill(shell, source, kind, copy, keepsHoles));
    level--;
    if (asTree) copies.delete(value);
    return shell;
  };
  const result = copy(root) as Value;
  for (const fillShell of postponed) fillShell();
  return result;
}

export function notPlain(what: string): TypeError {
  return new TypeError(
    `the state cannot track ${what}, because no snapshot could restore it; store plain objects, arrays, Map, Set, Date, Uint8Array and primitives`,
  );
}
