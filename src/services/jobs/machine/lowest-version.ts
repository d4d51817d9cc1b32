/**
 * The version in which a client sends a call, so that all that an older version can do works before the switch.
 * @module
 */
import type { VersionedInput } from "../../../kernel/machine/definitions/definition.ts";
import { type CallName, JOB_CALLS } from "./call-table.ts";

/** The oldest version that clients work with. Older ones only replay their logs. */
export const OLDEST_VERSION = 8;

export function lowestVersion(name: string, input: unknown, oldest: number = OLDEST_VERSION): VersionedInput {
  const { since = 0, later } = JOB_CALLS[name as CallName] ?? {};
  let version: number = Math.max(oldest, since);
  for (const path in later) {
    const fields = path.split(".");
    // Every added job passes through here, so an object is copied only if it changes.
    const visit = (value: unknown, depth: number): unknown => {
      if (Array.isArray(value)) {
        const items = value.map((item) => visit(item, depth));
        return items.every((item, index) => item === value[index]) ? value : items;
      }
      const field = fields[depth]!;
      if (!(field in Object(value))) return value;
      const object = value as Record<string, unknown>;
      if (depth + 1 < fields.length) {
        const part = visit(object[field], depth + 1);
        return part === object[field] ? value : { ...object, [field]: part };
      }
      // A version refuses an unknown field even if it is `undefined`, so such a field is removed.
      if (object[field] === undefined) {
        const { [field]: _, ...others } = object;
        return others;
      }
      version = Math.max(version, later[path]!);
      return value;
    };
    input = visit(input, 0);
  }
  return { version, input };
}
