/**
 * Structural sharing, so that a view renders only what has changed.
 * @module
 */
import { encodeValue } from "../protocol/codec/values.ts";
import { unlessThrown } from "../util/unless-thrown.ts";

type Fields = Record<string, unknown>;

/** Equal values have equal texts. A value that cannot be encoded has none. */
export function textOf(value: unknown): string | undefined {
  return unlessThrown(() => encodeValue(value).toBase64());
}

/**
 * Returns a value equal to `next` that reuses the equal objects of `old`: the one at the same place, or else one from
 * anywhere. It changes neither value.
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
  // Only a patch can make a cycle, which overflows the stack.
  return unlessThrown(() => share(old, next)) ?? next;
}

function hasFields(value: unknown): value is Fields {
  return Array.isArray(value) || (Object(value) === value && Object.getPrototypeOf(value) === Object.prototype);
}
