/**
 * The version in which a client sends a call, so that all that an older version can do works before the switch.
 * @module
 */
import type { VersionedInput } from "../../machine/definition.ts";
import { type CallName, JOB_CALLS } from "./call-table.ts";

/** The oldest version that clients work with. Older ones only replay their logs. */
export const OLDEST_VERSION = 6;

export function lowestVersion(name: string, input: unknown): VersionedInput {
  const { since = 0, later } = JOB_CALLS[name as CallName] ?? {};
  let version: number = Math.max(OLDEST_VERSION, since);
  for (const path in later) {
    // A version refuses an unknown field even if it is `undefined`, so such a field is removed.
    const visit = (value: unknown, [field, ...rest]: string[]): unknown => {
      if (Array.isArray(value)) return value.map((item) => visit(item, [field!, ...rest]));
      if (!(field! in Object(value))) return value;
      const { [field!]: part, ...others } = value as Record<string, unknown>;
      if (rest.length > 0) return { ...(value as object), [field!]: visit(part, rest) };
      if (part === undefined) return others;
      version = Math.max(version, later[path]!);
      return value;
    };
    input = visit(input, path.split("."));
  }
  return { version, input };
}
