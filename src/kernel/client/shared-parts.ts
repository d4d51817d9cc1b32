/**
 * Makes a live query's new result reuse the unchanged objects of the previous one (*structural sharing*). UI frameworks
 * compare by identity, so they then render only what has changed.
 * @module
 */
import { encodeValue } from "../protocol/codec/values.ts";
import { unlessThrown } from "../util/unless-thrown.ts";

type Fields = Record<string, unknown>;
type Entry = readonly [key: unknown, field: unknown];

/** Returns the value's encoding as text, for comparisons. Returns `undefined` if the value cannot be encoded. */
export function textOf(value: unknown): string | undefined {
  return unlessThrown(() => encodeValue(value).toBase64());
}

/**
 * Returns a value equal to `next` that reuses equal objects of `old` from the same depth, preferably from the same
 * position. Each is used only once, because a page tells equal rows apart by their identity. Changes neither argument.
 */
export function withPartsOf(old: unknown, next: unknown): unknown {
  if (old === next || Object(old) !== old) return next;
  const reused = new Map<unknown, unknown>();
  const opened = new Set<unknown>();
  const taken = new Set<unknown>();
  /**
   * Handles one depth, so that a whole row is reused before another row can take a part of it. `wanted` maps each new
   * object to the old value at its position.
   */
  const match = (spare: Set<unknown>, wanted: Map<unknown, unknown>): void => {
    const reuse = (part: unknown, equal: unknown): unknown =>
      spare.delete(equal) && wanted.delete(part) && reused.set(part, equal);
    for (const [part] of wanted) reuse(part, part);
    for (const [part, before] of wanted) if (isEqual(before, part)) reuse(part, before);
    if (!spare.has(old) && wanted.size > 0) {
      const equals = Map.groupBy([...spare].reverse(), textOf);
      equals.delete(undefined);
      for (const [part] of wanted) reuse(part, equals.get(textOf(part))?.pop());
    }
    const inner = new Map();
    for (const [part, before] of wanted)
      if (!opened.has(part) && opened.add(part))
        for (const [name, field] of objectsIn(part)) inner.set(field, Object(before)[name]);
    if (inner.size > 0) match(new Set([...spare].flatMap(objectsIn).map(([, field]) => field)), inner);
  };
  const rebuilt = (part: unknown): unknown => {
    if (reused.has(part)) return reused.get(part);
    // After a patch, `next` may itself hold an object that a reused row brings along.
    const isTaken = taken.has(part);
    if (isTaken && !hasFields(part)) return textOf(part) === undefined ? part : structuredClone(part);
    let copy = isTaken ? shallowCopy(part) : undefined;
    for (const [name, field] of objectsIn(part)) {
      const shared = rebuilt(field);
      if (shared !== field) (copy ??= shallowCopy(part))[name] = shared;
    }
    return copy ?? part;
  };
  const share = (): unknown => {
    match(new Set([old]), new Map([[next, old]]));
    for (const part of reused.values()) taken.add(part);
    for (const part of taken) for (const [, field] of objectsIn(part)) taken.add(field);
    return rebuilt(next);
  };
  // An optimistic patch may have created a cycle, which overflows the stack. Nothing is shared then.
  return unlessThrown(share) ?? next;
}

function shallowCopy(part: unknown): Fields {
  return (Array.isArray(part) ? [...part] : { ...Object(part) }) as Fields;
}

function isEqual(one: unknown, other: unknown): boolean {
  if (Object.is(one, other)) return true;
  if (!hasFields(one) || !hasFields(other)) return Object(one) === one && textOf(one) === (textOf(other) ?? null);
  const [names, otherNames] = [Object.keys(one), Object.keys(other)];
  return (
    Array.isArray(one) === Array.isArray(other) &&
    names.length === otherNames.length &&
    names.every((name, at) => name === otherNames[at] && isEqual(one[name], other[name]))
  );
}

function objectsIn(part: unknown): [name: string, field: unknown][] {
  return hasFields(part) ? Object.entries(part).filter(([, field]) => Object(field) === field) : [];
}

/**
 * Returns `patch(value)`. If `patch` mutates `value`, the result is cloned and the mutation undone: it would outlast
 * its command, and no UI would notice it. `patch` gets the original, so that it can find a row by identity.
 */
export function withoutChanging(value: unknown, patch: (value: unknown) => unknown): unknown {
  const saved = new Map<unknown, Entry[]>();
  const save = (part: unknown): void => {
    const entries = saved.has(part) ? undefined : entriesOf(part);
    if (entries === undefined) return;
    saved.set(part, entries);
    for (const [, field] of entries) save(field);
  };
  save(value);
  const patched = patch(value);
  const changed = [...saved].filter(([part, old]) => {
    const now = entriesOf(part)!;
    return (
      now.length !== old.length || now.some(([key, field], at) => key !== old[at]![0] || !Object.is(field, old[at]![1]))
    );
  });
  if (changed.length === 0) return patched;
  const copy = unlessThrown(() => structuredClone(patched));
  for (const [part, entries] of changed) refill(part as object, entries);
  return copy ?? value;
}

function entriesOf(part: unknown): Entry[] | undefined {
  if (part instanceof Map || part instanceof Set) return [...part.entries()];
  return hasFields(part) ? Object.entries(part) : undefined;
}

function refill(part: object, entries: readonly Entry[]): void {
  if (part instanceof Map || part instanceof Set) {
    part.clear();
    for (const [key, field] of entries) part instanceof Map ? part.set(key, field) : part.add(key);
    return;
  }
  if (Array.isArray(part)) part.length = 0;
  for (const name of Object.keys(part)) Reflect.deleteProperty(part, name);
  Object.defineProperties(part, Object.getOwnPropertyDescriptors(Object.fromEntries(entries)));
}

function hasFields(value: unknown): value is Fields {
  return Array.isArray(value) || (Object(value) === value && Object.getPrototypeOf(value) === Object.prototype);
}
