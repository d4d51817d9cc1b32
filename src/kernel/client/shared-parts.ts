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
 * Returns a value equal to `next` that reuses equal objects of `old`, preferably from the same position. Changes
 * neither argument.
 */
export function withPartsOf(old: unknown, next: unknown): unknown {
  let parts: Map<string | undefined, unknown> | undefined;
  const collect = (part: unknown): void => {
    if (Object(part) !== part) return;
    if (part !== old) parts!.set(textOf(part), part);
    if (hasFields(part)) Object.values(part).forEach(collect);
  };
  const find = (part: unknown): unknown => {
    if (parts === undefined) {
      parts = new Map();
      collect(old);
      parts.delete(undefined);
    }
    return parts.size > 0 ? parts.get(textOf(part)) : undefined;
  };

  const share = (before: unknown, after: unknown): unknown => {
    if (before === after || Object(after) !== after) return after;
    let shared = after;
    if (hasFields(after)) {
      const isAlike = hasFields(before) && Array.isArray(before) === Array.isArray(after);
      const oldNames = isAlike ? Object.keys(before) : [];
      const names = Object.keys(after);
      const copy = (Array.isArray(after) ? [...after] : { ...after }) as Fields;
      let isSame = isAlike && oldNames.length === names.length;
      names.forEach((name, at) => {
        const field = isAlike && Object.hasOwn(before, name) ? before[name] : undefined;
        copy[name] = share(field, after[name]);
        isSame &&= oldNames[at] === name && Object.is(copy[name], field);
        if (!Object.is(copy[name], after[name])) shared = copy;
      });
      if (isSame) return before;
    } else if (Object(before) === before && textOf(before) === (textOf(after) ?? null)) return before;
    return after === next ? shared : (find(after) ?? shared);
  };
  // An optimistic patch may have created a cycle, which overflows the stack. Nothing is shared then.
  return unlessThrown(() => share(old, next)) ?? next;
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
