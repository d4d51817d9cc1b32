/**
 * Looks inside valibot schemas for parts that a replicated machine must not use: asynchronous callbacks, and regular
 * expressions that have state. Valibot treats a callback's promise as "valid", so the result of parsing does not reveal
 * one.
 * @module
 */
import { fallback, type GenericSchema, pipe, safeParse } from "valibot";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { isThenable } from "./thenable.ts";

type Part = Readonly<Record<string, unknown>>;
type Callback = (...given: unknown[]) => unknown;

/** The fields of a schema that contain nested schemas, apart from `entries`. */
const STRUCTURE = ["item", "items", "key", "options", "pipe", "rest", "value", "wrapped"] as const;

/** The field that has the user's function, by the type of the schema or action. */
const CALLBACKS: ReadonlyMap<unknown, string> = new Map([
  ...["check", "check_items", "every_item", "some_item", "partial_check", "guard"].map(
    (type) => [type, "requirement"] as const,
  ),
  ...["transform", "map_items", "filter_items", "find_item", "reduce_items", "sort_items"].map(
    (type) => [type, "operation"] as const,
  ),
  ["custom", "check"],
  ["lazy", "getter"],
]);

const withoutAsync: WeakSet<object> = new WeakSet();
const stateless: WeakSet<object> = new WeakSet();

export function isValibot(value: unknown): boolean {
  return isObject(value) && value["kind"] === "schema" && "~run" in value;
}

/** True if any part of the schema is marked `async`. Does not look inside lazy schemas. */
export function hasAsyncPart(schema: unknown): boolean {
  return hasPart(schema, withoutAsync, (part) => part["async"] === true);
}

/** Whether a pattern has the flag `g` or `y`. It then depends on earlier inputs, and replicas could disagree. */
export function hasStatefulPattern(schema: unknown): boolean {
  return hasPart(
    schema,
    stateless,
    ({ requirement }) => requirement instanceof RegExp && /[gy]/.test(requirement.flags),
  );
}

/**
 * True if any nested part satisfies `isWanted`. `without` caches the parts that are known to contain no match, because
 * the calls and versions of a machine share most of their parts.
 */
function hasPart(schema: unknown, without: WeakSet<object>, isWanted: (part: Part) => boolean): boolean {
  const seen = new Set<object>();
  const has = (part: unknown): boolean => {
    if (!isObject(part) || without.has(part) || seen.has(part)) return false;
    seen.add(part);
    if (isWanted(part)) return true;
    if (Array.isArray(part)) return part.some(has);
    const { entries } = part;
    if (isObject(entries) && Object.values(entries).some(has)) return true;
    for (const key of STRUCTURE) if (key in part && has(part[key])) return true;
    return false;
  };
  if (has(schema)) return true;
  for (const part of seen) without.add(part);
  return false;
}

/** Set by an instrumented schema (`probeOf`). Parsing is synchronous, so one flag is enough. */
let sawPromise = false;
const probes: WeakMap<object, unknown> = new WeakMap();
const synchronous: WeakSet<object> = new WeakSet();
const withoutFunctions: WeakSet<object> = new WeakSet();

/**
 * Declares that no function in this built-in schema returns a promise, so that its inputs are parsed once, not twice.
 */
export function knownSynchronous<Schema extends object>(schema: Schema): Schema {
  synchronous.add(schema);
  return schema;
}

/** True if parsing might call a user's function, which could return a promise. */
export function mayReachPromise(schema: unknown): boolean {
  return !isValibot(schema) || hasPart(schema, withoutFunctions, takesFunction);
}

/** True if the part has a user's function, in any parameter for which valibot's manual allows one. */
function takesFunction(part: Part): boolean {
  const given = [part["default"], part["fallback"], part["message"], ...Object.values(Object(part["config"]))];
  return isProbed(part) || part["type"] === "raw_check" || given.some((value) => typeof value === "function");
}

function isProbed({ type, async }: Part): boolean {
  return async === true || CALLBACKS.has(type) || type === "raw_transform";
}

/** Whether checking this input reaches an asynchronous function. Never throws. */
export function reachesPromise(schema: unknown, input: unknown): boolean {
  const probe = probeOf(schema);
  if (probe === schema) return false;
  sawPromise = false;
  try {
    safeParse(probe as GenericSchema, input, { abortEarly: true, abortPipeEarly: true });
  } catch {
    // The real parse throws the same error, and reports it.
  }
  return sawPromise;
}

/** Returns a copy of the schema that sets `sawPromise`, or the schema itself if it contains no user function. */
function probeOf(part: unknown): unknown {
  if (!isObject(part)) return part;
  if (!probes.has(part)) {
    probes.set(part, part);
    if (hasPart(part, synchronous, isProbed)) probes.set(part, withFallback(part, newProbe(part)));
  }
  return probes.get(part);
}

/** Copies the part's `fallback` to the probe. A pipe inherits that field from its first part, but does not use it. */
function withFallback(part: Part, probe: unknown): unknown {
  const own = part["fallback"];
  const isOwn = "fallback" in part && !(Array.isArray(part["pipe"]) && part["pipe"][0].fallback === own);
  return isOwn ? (fallback as Callback)(probe, own) : probe;
}

/**
 * Returns a `~run` that reads `this`, and so works on a modified copy. `forward`, `message`, `config`, `cache` and
 * `fallback` replace `~run` with a closure over the original part, so a fresh one is taken from the part's factory.
 */
function unwrappedRun(part: Part): unknown {
  const made = unlessThrown(() => (part["reference"] as Callback)(part["wrapped"] ?? part["options"] ?? part["paths"]));
  const run = isObject(made) ? made["~run"] : undefined;
  return run === undefined || String(run) === String(part["~run"]) ? part["~run"] : run;
}

function newProbe(part: Part): unknown {
  if (Array.isArray(part)) return part.map(probeOf);
  const field = CALLBACKS.get(part["type"]) ?? "";
  const callback = part[field];
  // The `~run` of a pipe is a closure over the original parts.
  if (part["async"] !== true && Array.isArray(part["pipe"])) return (pipe as Callback)(...part["pipe"].map(probeOf));
  if (part["async"] === true || isAsyncFunction(callback)) return { ...part, "~run": notePromise };
  if (part["type"] === "raw_transform") {
    const run = (...given: unknown[]): unknown => {
      const dataset = (part["~run"] as Callback)(...given) as Part;
      if (isThenable(dataset["value"])) sawPromise = true;
      return dataset;
    };
    return { ...part, "~run": run };
  }
  const copy: Record<string, unknown> = { ...part, "~run": unwrappedRun(part) };
  for (const key of STRUCTURE) if (key in part) copy[key] = probeOf(part[key]);
  const { entries } = part;
  if (isObject(entries))
    copy["entries"] = Object.fromEntries(Object.entries(entries).map(([key, entry]) => [key, probeOf(entry)]));
  if (typeof callback !== "function") return copy;
  copy[field] = (...given: unknown[]): unknown => {
    const result: unknown = callback(...given);
    if (isThenable(result)) sawPromise = true;
    return field === "getter" ? probeOf(result) : result;
  };
  return copy;
}

function notePromise(dataset: unknown): unknown {
  sawPromise = true;
  return dataset;
}

function isAsyncFunction(value: unknown): boolean {
  return Object.prototype.toString.call(value) === "[object AsyncFunction]";
}

function isObject(value: unknown): value is Part {
  return typeof value === "object" && value !== null;
}

/** Returns the field names of the object schema at `path`. Empty if the path leads through a union. */
export function fieldsAt(schema: unknown, path: readonly string[]): string[] {
  const { wrapped, item, entries = {} } = Object(schema);
  if (wrapped !== undefined) return fieldsAt(wrapped, path);
  const [key, ...rest] = path;
  return key === undefined ? Object.keys(entries) : fieldsAt(item ?? entries[key], rest);
}
