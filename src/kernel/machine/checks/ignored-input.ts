/**
 * Finds the input fields that a call's schema ignores. This matters in a rolling deploy, when new clients call old
 * nodes. A new client sends only the fields that the new schema uses. So if the old schema ignores one of them, that
 * field is new. The old node must not execute the call without it.
 * @module
 */
import { encodeValue } from "../../protocol/codec/values.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";
import type { Schema } from "../definitions/definition.ts";
import { parseInput } from "./input.ts";

/** Testing one field costs a parse of the whole input. */
const MAX_TRIED_FIELDS = 32;

/** The input without its `ignoredFields`; the input itself if it has none. */
export function withoutIgnored(schema: Schema, input: unknown): unknown {
  return ignoredFields(schema, input).reduce((rest, path) => without(rest, "", path), input);
}

/**
 * The paths of the fields on which the schema's output does not depend. Only the output is compared, so this works for
 * every library, and for a schema that renames fields.
 */
export function ignoredFields(schema: Schema, input: unknown): string[] {
  const output = outputOf(schema, input);
  const kept = new Set(unlessThrown(() => pathsIn(output?.value, "")));
  const absent = new Set(unlessThrown(() => pathsIn(input, ""))).difference(kept);
  const wanted = absent.size === 0 ? undefined : textOf(output);
  if (wanted === undefined) return [];
  let rest = input;
  return [...absent].slice(0, MAX_TRIED_FIELDS).filter((path) => {
    const less = without(rest, "", path);
    const isIgnored = textOf(outputOf(schema, less)) === wanted;
    if (isIgnored) rest = less;
    return isIgnored;
  });
}

function outputOf(schema: Schema, input: unknown): { readonly value: unknown } | undefined {
  const parsed = unlessThrown(() => parseInput(schema, input));
  return parsed !== undefined && "value" in parsed ? parsed : undefined;
}

function textOf(output: object | undefined): string | undefined {
  return output && unlessThrown(() => encodeValue(output).join());
}

/** Lists the paths of all fields. The items of a collection share one path, so a long list needs no extra parses. */
function pathsIn(value: unknown, at: string): string[] {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map)
    return [...value.values()].flatMap((item) => pathsIn(item, at));
  if (!isPlainObject(value)) return [];
  return Object.entries(value).flatMap(([key, own]) =>
    own === undefined ? [] : [`${at}.${key}`, ...pathsIn(own, `${at}.${key}`)],
  );
}

function without(value: unknown, at: string, path: string): unknown {
  const item = (one: unknown): unknown => without(one, at, path);
  if (Array.isArray(value)) return value.map(item);
  if (value instanceof Set) return new Set(value.values().map(item));
  if (value instanceof Map) return new Map(value.entries().map(([key, one]) => [key, item(one)]));
  if (!isPlainObject(value)) return value;
  const rest = Object.entries(value).filter(([key]) => `${at}.${key}` !== path);
  return Object.fromEntries(rest.map(([key, own]) => [key, without(own, `${at}.${key}`, path)]));
}

function isPlainObject(value: unknown): value is object {
  return typeof value === "object" && value !== null && !Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value);
}
