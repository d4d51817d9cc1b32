/**
 * The JSON form of values that JSON lacks (docs/reference/http-api.md).
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";

/** Deeper than any value that a node accepts. It ends the descent into a value that contains itself. */
const MAX_DEPTH = 200;

const DECODERS: Readonly<Record<string, (json: never) => unknown>> = {
  $bytes: (text: string) => Uint8Array.from(atob(text), (char) => char.charCodeAt(0)),
  $bigint: BigInt,
  $undefined: () => undefined,
  $number: Number,
  $date: (text: string | null) => new Date(text ?? Number.NaN),
  $map: (pairs: unknown) => new Map(fromJson(pairs) as [unknown, unknown][]),
  $set: (members: unknown) => new Set(fromJson(members) as unknown[]),
  $object: (json: object) => mapValues(json, fromJson),
};

/** @throws {ViewstampError} `InvalidInput` for a value that no client can send */
export function toJson(value: unknown, depth = 0): unknown {
  if (depth > MAX_DEPTH) throw unsendable("itself, or too many levels");
  const inner = (one: unknown): unknown => toJson(one, depth + 1);
  // The tag, unlike `instanceof`, also recognises values from another realm.
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (value === undefined) return { $undefined: true };
  if (typeof value === "bigint") return { $bigint: String(value) };
  if (Object.is(value, -0)) return { $number: "-0" };
  if (typeof value === "number") return Number.isFinite(value) ? value : { $number: String(value) };
  if (value === null || typeof value === "string" || typeof value === "boolean") return value;
  if (type === "Array") return Array.from(value as unknown[], inner);
  if (type === "Map") return { $map: Array.from(value as Map<unknown, unknown>, inner) };
  if (type === "Set") return { $set: Array.from(value as Set<unknown>, inner) };
  if (type === "Date") return { $date: (value as Date).toJSON() };
  if (type === "Uint8Array")
    return { $bytes: btoa(Array.from(value as Uint8Array, (byte) => String.fromCharCode(byte)).join("")) };
  if (type !== "Object" || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) !== null)
    throw unsendable(`an instance of ${value.constructor?.name}`);
  const json = mapValues(value, inner);
  return tagOf(json) === undefined ? json : { $object: json };
}

export function fromJson(json: unknown): unknown {
  if (typeof json !== "object" || json === null) return json;
  if (Array.isArray(json)) return json.map(fromJson);
  const tag = tagOf(json);
  return tag === undefined ? mapValues(json, fromJson) : DECODERS[tag]?.(Object.values(json)[0] as never);
}

function tagOf(json: object): string | undefined {
  const [key = "", other] = Object.keys(json);
  return other === undefined && Object.hasOwn(DECODERS, key) ? key : undefined;
}

function mapValues(object: object, convert: (value: unknown) => unknown): object {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, convert(value)]));
}

function unsendable(what: string): ViewstampError {
  return new ViewstampError("InvalidInput", `the input cannot be encoded: it contains ${what}`);
}
