/**
 * Detects an asynchronous input schema, so that a node can refuse the call before it enters the log. Machines must be
 * synchronous. Also, some schema libraries count a check as passed if it returns a promise. Clients use a simpler test,
 * to keep their bundles small.
 * @module
 */
import { unlessThrown } from "../../util/unless-thrown.ts";
import { isBuiltInCall } from "../definitions/built-in.ts";
import { chainOf } from "../definitions/chain.ts";
import type { AnyMachine, Schema } from "../definitions/definition.ts";
import { ASYNCHRONOUS, guardedParse, type InputIssue, type ParsedInput, parseNewInput } from "./input.ts";
import { isThenable } from "./thenable.ts";
import { mayReachPromise } from "./valibot-inspection.ts";

type Callback = (...given: unknown[]) => unknown;

/** The `internal` property of an arktype type. */
interface ArkNode {
  (input: unknown): unknown;
  transform(map: (kind: string, inner: Inner) => Inner): ArkNode;
}

interface Inner {
  readonly predicate?: Callback;
  readonly morphs?: readonly (ArkNode | Callback)[];
}

/** Set by a *probe*, an instrumented copy of a schema. Parsing is synchronous, so one flag is enough. */
let sawPromise = false;
const probes: WeakMap<Schema, ArkNode | undefined> = new WeakMap();

const suspects: WeakSet<Schema> = new WeakSet();

/** Must be called for a user's machine before its input is parsed. */
export function noteSchemasOf(machine: AnyMachine): void {
  for (const { commands, queries } of chainOf(machine))
    for (const call of [...Object.values(commands), ...Object.values(queries)])
      if (!isBuiltInCall(call) && mayReachPromise(call.schema)) suspects.add(call.schema);
}

/** True if parsing might create a promise. False for all built-in schemas and most valibot schemas. */
export function mayMakePromise(schema: Schema): boolean {
  return suspects.has(schema);
}

/** Like `parseNewInput`, but also detects a promise in the output, or a promise that arktype treats as "valid". */
export function parseOnNode(schema: Schema, input: unknown): ParsedInput {
  const parsed = parseNewInput(schema, input);
  if ("issue" in parsed || !mayMakePromise(schema)) return parsed;
  return holdsPromise(parsed.value) || narrowsByPromise(schema, input) ? { issue: ASYNCHRONOUS } : parsed;
}

/** The issue if the schema turns out to be asynchronous for this input. Never throws. */
export function asynchronousIssue(schema: Schema, input: unknown): InputIssue | undefined {
  if (!mayMakePromise(schema)) return undefined;
  // If the schema throws, execution throws the same error, and reports it.
  const parsed = unlessThrown(() => parseOnNode(schema, input));
  return parsed !== undefined && "issue" in parsed && parsed.issue === ASYNCHRONOUS ? ASYNCHRONOUS : undefined;
}

/** True if the output contains a promise. Skips class instances, which may use a promise internally. */
function holdsPromise(output: unknown): boolean {
  if (typeof output !== "object") return false;
  const found = new Set([output]);
  let hasPromise = false;
  // The search goes on after the first promise, because `isThenable` also suppresses the rejection of each.
  for (const value of found) {
    if (value === null) continue;
    if (isThenable(value)) hasPromise = true;
    else for (const item of itemsOf(value)) if (typeof item === "object") found.add(item);
  }
  return hasPromise;
}

function itemsOf(value: object): Iterable<unknown> {
  if (value instanceof Map || value instanceof Set) return [...value];
  const prototype: unknown = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === Object.prototype || prototype === null ? Object.values(value) : [];
}

/** Arktype treats the promise of a `narrow` or `filter` as "valid". */
function narrowsByPromise(schema: Schema, input: unknown): boolean {
  const probe = probes.getOrInsertComputed(schema, () => unlessThrown(() => probeOf(schema)));
  sawPromise = false;
  if (probe !== undefined) unlessThrown(() => guardedParse(schema, () => probe(input)));
  return sawPromise;
}

/** A copy whose predicates set `sawPromise`; `undefined` for another library, and for a type without predicates. */
function probeOf(schema: Schema): ArkNode | undefined {
  if ((schema["~standard"] as { vendor?: unknown }).vendor !== "arktype") return undefined;
  let hasPredicate = false;
  const watch = (kind: string, inner: Inner): Inner => {
    const { predicate, morphs } = inner;
    // `transform` does not enter the types that check a morph's output.
    if (morphs !== undefined)
      return { ...inner, morphs: morphs.map((step) => ("transform" in step ? step.transform(watch) : step)) };
    if (kind !== "predicate" || predicate === undefined) return inner;
    hasPredicate = true;
    const watched: Callback = (data, context) => {
      const result = predicate(data, context);
      if (isThenable(result)) sawPromise = true;
      return result;
    };
    return { ...inner, predicate: watched };
  };
  const probe = (schema as unknown as { internal: ArkNode }).internal.transform(watch);
  return hasPredicate ? probe : undefined;
}
