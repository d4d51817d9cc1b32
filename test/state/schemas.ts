// Reads the calls and their valibot schemas from the machines' definitions.

import * as v from "valibot";
import { chainOf } from "../../src/kernel/machine/definitions/chain.ts";
import { COMMIT_LEVELS } from "../../src/services/commit/levels.ts";
import type { Random } from "../../src/testing/simulator/world/random.ts";
import type { Loose } from "../services/jobs/support.ts";
import { machinesOf, SYSTEM } from "./replica.ts";

export const callKey = (machine: string, version: number, kind: string, name: string) =>
  `${machine} ${version} ${kind} ${name}`;

/** The schema of every command and query in every version, by `callKey`. */
export function schemasOf(build: Loose): Map<string, Loose> {
  const schemas = new Map();
  const gateway = build.gatewaySchemas();
  for (const { name: machine, version, commands, queries } of machinesOf(build).flatMap(chainOf)) {
    const add = (kind, name, schema) => schemas.set(callKey(machine, version, kind, name), schema);
    for (const [name, { schema }] of Object.entries(commands)) add("command", name, schema);
    for (const [name, { schema }] of Object.entries(queries)) add("query", name, schema);
    // The system machine's calls are executed by its interceptor, and so are not in its definition.
    if (machine !== SYSTEM) continue;
    for (const kind of ["command", "query"]) add(kind, "gateway", gateway[kind]);
    if (version >= COMMIT_LEVELS.commit) add("command", "commit", build.commitSchema);
    if (version >= COMMIT_LEVELS.jobCalls) add("command", "call", build.jobCallSchema);
  }
  return schemas;
}

const LEAVES = "string number bigint unknown any custom instance undefined null void date never".split(" ");

const choicesOf = (schema): unknown[] | undefined =>
  schema.type === "picklist"
    ? schema.options
    : { boolean: [true, false], literal: [schema.literal] }[schema.type as string];

const isAlternatives = ({ type }) => type === "variant" || type === "union";

function optionFor({ key, options }, value) {
  return options.find((option) => (key ? v.is(option.entries[key], value[key]) : v.is(option, value)));
}

const labelOf = ({ key, options }, option) => `<${key ? choicesOf(option.entries[key]) : options.indexOf(option)}>`;

/** Every field, variant and choice of a schema. A lazy schema shows its parts only to `eachPart`. */
export function partsOf(schema, path: string): string[] {
  if (schema.wrapped)
    return [
      ...partsOf(schema.wrapped, path),
      ...(v.is(schema, null) && !v.is(schema.wrapped, null) ? [`${path}=null`] : []),
    ];
  if (schema.entries)
    return [path, ...Object.entries(schema.entries).flatMap(([name, field]) => partsOf(field, `${path}.${name}`))];
  if (schema.item) return partsOf(schema.item, `${path}[]`);
  if (isAlternatives(schema)) return schema.options.flatMap((one) => partsOf(one, path + labelOf(schema, one)));
  if (schema.type === "lazy" || LEAVES.includes(schema.type)) return [path];
  const choices = choicesOf(schema);
  if (choices === undefined) throw new Error(`${path} has a schema of type ${schema.type}; add it to schemas.ts`);
  return choices.map((choice) => `${path}=${choice}`);
}

/** Reports the parts that a valid value uses, and the schemas that lazy ones resolve to. */
export function eachPart(schema, value, path: string, on: { used(path: string); resolved(schema, path: string) }) {
  if (value === undefined) return;
  on.used(value === null || choicesOf(schema) ? `${path}=${value}` : path);
  if (value === null) return;
  if (schema.wrapped) eachPart(schema.wrapped, value, path, on);
  else if (schema.entries)
    for (const name in schema.entries) eachPart(schema.entries[name], value[name], `${path}.${name}`, on);
  else if (schema.item) for (const item of value.slice(0, 10)) eachPart(schema.item, item, `${path}[]`, on);
  else if (isAlternatives(schema)) {
    const option = optionFor(schema, value);
    eachPart(option, value, path + labelOf(schema, option), on);
  } else if (schema.type === "lazy") {
    const resolved = schema.getter(value);
    const inner = `${path}<${Object.keys(resolved.entries ?? {})}>`;
    on.resolved(resolved, inner);
    on.used(inner);
    eachPart(resolved, value, inner, on);
  }
}

/**
 * Copies a value without the fields and variants that the schema lacks, so that one generator serves every version.
 * `leaf` may replace each text and number.
 */
export function fitted(schema, value, leaf = (_schema, same) => same) {
  if (value === undefined || value === null) return value;
  if (schema.wrapped) return fitted(schema.wrapped, value, leaf);
  if (schema.type === "lazy") return fitted(schema.getter(value), value, leaf);
  if (schema.item) return value.map((item) => fitted(schema.item, item, leaf)).filter((item) => item !== undefined);
  if (isAlternatives(schema)) {
    const option = optionFor(schema, value);
    return option ? fitted(option, value, leaf) : schema.key ? undefined : value;
  }
  if (!schema.entries) return leaf(schema, value);
  const names = Object.keys(value).filter((name) => name in schema.entries);
  return Object.fromEntries(names.map((name) => [name, fitted(schema.entries[name], value[name], leaf)]));
}

/** A value at the edge of what the schema allows, if it is of a text or a number. */
export function extremeOf(schema, random: Random): unknown {
  const bound = (type) => schema.pipe?.find((action) => action.type === type)?.requirement;
  const [min, max] = [bound("min_value"), bound("max_value")];
  const longest = (unit) => unit.repeat(bound("max_length") ?? 300);
  const candidates = {
    string: () => ["", "\0", "__proto__", "\u{1f600}", longest("x"), longest("\ud800"), longest("\uffff")],
    number: () => [min, max, -0, 0.5, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER, Number.MAX_VALUE, Infinity],
    bigint: () => [min, max, -1n, 2n ** 64n],
  }
    [schema.type as string]?.()
    .filter((one) => v.is(schema, one));
  return candidates?.length ? random.pick(candidates) : undefined;
}
