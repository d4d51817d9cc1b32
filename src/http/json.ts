/**
 * Converts between the values of machines and JSON (docs/reference/http-api.md). Clients may import it: it needs nothing of a node.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";

const TAG = /^\$(?:bytes|bigint|undefined|number|date|map|set|object)$/;
/** Twice that of the value codec, which then gives the better message. It only guards the stack. */
const MAX_DEPTH = 128;

/**
 * A value that `JSON.stringify` can write without loss.
 * @throws {ViewstampError} `InvalidInput` for a value that no machine can take
 */
export function toJson(value: unknown, depth: number = 0): unknown {
  const inner = (one: unknown): unknown => toJson(one, depth + 1);
  if (depth > MAX_DEPTH) throw invalid("the value is nested too deeply, or contains itself");
  if (value === null || typeof value === "string" || typeof value === "boolean") return value;
  if (value === undefined) return { $undefined: true };
  if (typeof value === "bigint") return { $bigint: `${value}` };
  if (Object.is(value, -0)) return { $number: "-0" };
  if (typeof value === "number") return Number.isFinite(value) ? value : { $number: `${value}` };
  if (Array.isArray(value)) return Array.from(value, inner);
  if (value instanceof Uint8Array) return { $bytes: toBase64(value) };
  if (value instanceof Date) return { $date: value.toJSON() };
  if (value instanceof Map) return { $map: Array.from(value, (pair) => pair.map(inner)) };
  if (value instanceof Set) return { $set: Array.from(value, inner) };
  const prototype: unknown = Object.getPrototypeOf(value);
  if (typeof value !== "object" || (prototype !== null && Object.getPrototypeOf(prototype) !== null))
    throw invalid("a function, symbol or class instance cannot be sent: use plain data");
  const entries = Object.entries(value).filter(([, one]) => one !== undefined);
  const object = Object.fromEntries(entries.map(([name, one]) => [name, inner(one)]));
  return tagOf(object) === undefined ? object : { $object: object };
}

/**
 * The value that parsed JSON stands for.
 * @throws {ViewstampError} `InvalidInput`
 */
export function fromJson(json: unknown, depth: number = 0): unknown {
  if (typeof json !== "object" || json === null) return json;
  if (depth > MAX_DEPTH) throw invalid("the JSON is nested too deeply");
  const inner = (one: unknown): unknown => fromJson(one, depth + 1);
  const plain = (object: object): object =>
    Object.fromEntries(Object.entries(object).map(([name, one]) => [name, inner(one)]));
  if (Array.isArray(json)) return json.map(inner);
  const tag = tagOf(json);
  if (tag === undefined) return plain(json);
  const content = (json as Record<string, unknown>)[tag];
  if (typeof content === "string") {
    if (tag === "$bytes" && /^[A-Za-z\d+/]*={0,2}$/.test(content) && content.length % 4 === 0)
      return Uint8Array.from(atob(content), (char) => char.charCodeAt(0));
    // The bound is above the codec's. Parsing a bigint takes quadratic time on some engines.
    if (tag === "$bigint" && /^-?\d{1,20000}$/.test(content)) return BigInt(content);
    if (tag === "$number" && /^(?:NaN|-?Infinity|-0)$/.test(content)) return Number(content);
    if (
      tag === "$date" &&
      /^[+-]?\d+-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/.test(content) &&
      Date.parse(content) > -Infinity
    )
      return new Date(content);
  } else if (Array.isArray(content)) {
    if (tag === "$set") return new Set(content.map(inner));
    if (tag === "$map" && content.every((pair) => Array.isArray(pair) && pair.length === 2))
      return new Map(content.map(([key, one]) => [inner(key), inner(one)]));
  } else if (tag === "$undefined" && content === true) return undefined;
  else if (tag === "$date" && content === null) return new Date(Number.NaN);
  else if (tag === "$object" && typeof content === "object" && content !== null) return plain(content);
  throw invalid(`the content of ${tag} is not valid: see the HTTP API reference, or wrap the object in $object`);
}

function tagOf(object: object): string | undefined {
  const [name, other] = Object.keys(object);
  return name !== undefined && other === undefined && TAG.test(name) ? name : undefined;
}

export function toBase64(bytes: Uint8Array): string {
  let text = "";
  for (let at = 0; at < bytes.length; at += 8192) text += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return btoa(text);
}

function invalid(message: string): ViewstampError {
  return new ViewstampError("InvalidInput", message);
}
