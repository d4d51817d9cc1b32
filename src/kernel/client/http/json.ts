/**
 * Converts between the values of machines and JSON, for the HTTP API and the edge client (docs/reference/http-api.md).
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";

const TAG = /^\$(?:bytes|bigint|undefined|number|date|map|set|object)$/;
/** Protects the stack. The value codec has a lower limit and a better message. */
const MAX_DEPTH = 200;
const DATE = /^[+-]?\d+-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)$/;

/**
 * Returns a value that `JSON.stringify` can write without loss. Results omit properties that are `undefined`, as
 * readers in other languages expect. Inputs keep them, so that a machine gets the same value from every client.
 * @throws {ViewstampError} `InvalidInput` for a value that no machine can take
 */
export function toJson(value: unknown, use: "input" | "result" = "result", depth: number = 0): unknown {
  if (depth > MAX_DEPTH) throw invalid("the input cannot be encoded: it contains itself, or too many levels");
  if (value === null || typeof value === "string" || typeof value === "boolean") return value;
  if (value === undefined) return { $undefined: true };
  if (typeof value === "bigint") return { $bigint: `${value}` };
  if (Object.is(value, -0)) return { $number: "-0" };
  if (typeof value === "number") return Number.isFinite(value) ? value : { $number: `${value}` };
  const inner = (one: unknown): unknown => toJson(one, use, depth + 1);
  // Unlike `instanceof`, this also recognises values from another realm.
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (type === "Array") return Array.from(value as unknown[], inner);
  if (type === "Uint8Array") return { $bytes: (value as Uint8Array).toBase64() };
  if (type === "Date") return { $date: (value as Date).toJSON() };
  if (type === "Map") return { $map: Array.from(value as Map<unknown, unknown>, (pair) => pair.map(inner)) };
  if (type === "Set") return { $set: Array.from(value as Set<unknown>, inner) };
  if (type !== "Object" || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) !== null)
    throw invalid(`the input cannot be encoded: it contains an instance of ${value.constructor?.name}`);
  const object = mapped(value, (one) => (one === undefined && use === "result" ? undefined : inner(one)));
  return tagOf(object) === undefined ? object : { $object: object };
}

/**
 * Returns the value that a user's JSON text stands for.
 * @throws {SyntaxError} if the text is not JSON
 * @throws {ViewstampError} `InvalidInput`, also for a number that parsing would change into another
 */
export function parseJson(text: string): unknown {
  const json: unknown = JSON.parse(text);
  if (!/\d{16}|\d[eE][+-]?\d{3}/.test(text)) return fromJson(json);
  let isInString = false;
  for (const [token] of text.matchAll(/\\.|"|-?\d[\d.eE+-]*/g)) {
    if (token === '"') isInString = !isInString;
    else if (!isInString) checkNumber(token);
  }
  return fromJson(json);
}

/** Refuses an integer that parsing would change, and a number out of range. Rounding a fraction is normal. */
function checkNumber(token: string): void {
  const number = Number(token);
  const shown = token.length > 40 ? `${token.slice(0, 40)}…` : token;
  if (/^-?\d+$/.test(token) && digitsOf(number.toExponential()) !== digitsOf(token))
    throw invalid(`the integer ${shown} would be rounded: write it as a string, or as {"$bigint":"DIGITS"}`);
  if (!Number.isFinite(number) || (number === 0 && digitsOf(token) !== ""))
    throw invalid(`the number ${shown} is out of range: write it as a string`);
}

/** The significant digits of a number's text. */
function digitsOf(text: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(text.replace(/[eE].*|\./g, ""))?.[0] ?? "";
}

/**
 * Returns the value that parsed JSON stands for.
 * @throws {ViewstampError} `InvalidInput`
 */
export function fromJson(json: unknown, depth: number = 0): unknown {
  if (typeof json !== "object" || json === null) return json;
  if (depth > MAX_DEPTH) throw invalid("the JSON is nested too deeply");
  const inner = (one: unknown): unknown => fromJson(one, depth + 1);
  if (Array.isArray(json)) return json.map(inner);
  const tag = tagOf(json);
  if (tag === undefined) return mapped(json, inner);
  const content = (json as Record<string, unknown>)[tag];
  if (typeof content === "string") {
    if (tag === "$bytes" && /^[A-Za-z\d+/]*={0,2}$/.test(content) && content.length % 4 === 0)
      return Uint8Array.fromBase64(content);
    // Parsing a bigint takes quadratic time on some engines. The value codec allows fewer digits than this.
    if (tag === "$bigint" && /^-?\d{1,20000}$/.test(content)) return BigInt(content);
    if (tag === "$number" && /^(?:NaN|-?Infinity|-0)$/.test(content)) return Number(content);
    if (tag === "$date" && DATE.test(content) && !Number.isNaN(Date.parse(content))) return new Date(content);
  } else if (Array.isArray(content)) {
    if (tag === "$set") return new Set(content.map(inner));
    if (tag === "$map" && content.every((pair) => Array.isArray(pair) && pair.length === 2))
      return new Map(content.map(([key, one]) => [inner(key), inner(one)]));
  } else if (tag === "$undefined" && content === true) return undefined;
  else if (tag === "$date" && content === null) return new Date(Number.NaN);
  else if (tag === "$object" && typeof content === "object" && content !== null) return mapped(content, inner);
  throw invalid(`the content of ${tag} is not valid: see the HTTP API, or wrap the object in $object`);
}

/** The spread makes `__proto__` a property like any other, so that assigning to it sets no prototype. */
function mapped(object: object, map: (value: unknown) => unknown): Record<string, unknown> {
  const copy: Record<string, unknown> = { ...object };
  for (const name of Object.keys(copy)) copy[name] = map(copy[name]);
  return copy;
}

/** Returns the object's only key if that is a tag. `undefined` properties are ignored, because JSON omits them. */
function tagOf(object: object): string | undefined {
  const names = Object.keys(object).filter((name) => (object as Record<string, unknown>)[name] !== undefined);
  const [name, other] = names;
  return name !== undefined && other === undefined && TAG.test(name) ? name : undefined;
}

function invalid(message: string): ViewstampError {
  return new ViewstampError("InvalidInput", message);
}
