/**
 * Refuses a scan whose bound or cursor has the wrong type for a table's keys. An example is `["user", "2"]` in place of
 * `["user", 2]`. Values of different types can be compared, so such a scan would silently return the wrong rows. This
 * file checks only array keys, and `Rows` checks the others.
 * @module
 */
import { type Key, type KeyPart, shapeOf } from "./keys.ts";
import type { Direction, Rows } from "./rows.ts";

/** A `cursor` is a whole key, an `end` may have any length, and `parts` is a prefix that keys must match. */
export type BoundKind = "cursor" | "end" | "parts";

const TYPE_NAMES: Readonly<Record<string, string>> = { s: "string", n: "number", b: "bigint" };

/**
 * A key's *shape* is the types of its parts. A table may mix shapes on purpose, as with `["user", 7]` and
 * `["tag", "red"]`. So a bound is refused only if the stored keys that it would be compared with have another shape.
 * @throws {TypeError} if the first and the last key have one shape, and the bound does not fit it
 */
export function checkBound(rows: Rows, bound: Key, kind: BoundKind, what: string): void {
  if (typeof bound !== "object") return;
  const given = shapeOfBound(bound, kind);
  rows.watcher?.usedBound(given);
  const { shape } = rows;
  if (shape === undefined || shape.startsWith(given)) return;
  const at = [...given].findIndex((type, index) => type !== shape[index]);
  // A bound may continue a key: it lies just after that key, where longer keys may come and go.
  if (shape[at] === ".") return;
  const shared = bound.slice(0, at);
  if (kind === "parts") {
    // A value of another type may mean "none". Refuse it only if it would match after conversion, like "2" for 2.
    const meant = converted(bound[at]!, shape[at]!);
    if (meant === undefined) return;
    shared.push(meant);
  }
  const hasShape = (key: Key | undefined): boolean => key !== undefined && shapeOf(key) === shape;
  if (!hasShape(firstWith(rows, shared, "entries")) || !hasShape(firstWith(rows, shared, "reversed"))) return;
  rows.watcher?.readAll();
  throw new TypeError(`${what} must fit ${shapeText(shape)}, but is ${shapeText(shapeOf(bound))}`);
}

/** @throws {TypeError} if `end` is only a prefix of a stored key, because `between` would omit that key */
export function checkUpperEnd(rows: Rows, end: Key): void {
  if (typeof end !== "object" || (firstWith(rows, end, "entries")?.length ?? 0) <= end.length) return;
  throw new TypeError(
    'the upper end of between is only the beginning of a stored key, and would leave that key out. Use prefix, if need be with a whole key as through: prefix(["lobby"], { through: ["lobby", 5, Infinity] })',
  );
}

/** Returns the shape that keys must begin with. It ends at an infinite number, which matches any remaining parts. */
function shapeOfBound(bound: readonly unknown[], kind: BoundKind): string {
  const shape = shapeOf(bound as Key);
  const open = bound.findIndex((part) => part === Number.POSITIVE_INFINITY || part === Number.NEGATIVE_INFINITY);
  if (open >= 0) return shape.slice(0, bound[open - 1] === false ? open - 1 : open);
  return kind === "cursor" ? shape : shape.slice(0, -1);
}

/** Converts a part to `type`, as from "2" to 2. Returns `undefined` if no value of that type has the same text. */
function converted(part: KeyPart, type: string): KeyPart | undefined {
  const text = String(part);
  if (type === "s") return text;
  if (type === "b") return /^-?\d+$/.test(text) ? BigInt(text) : undefined;
  return type === "n" && text !== "NaN" && String(Number(text)) === text ? Number(text) : undefined;
}

function firstWith(rows: Rows, parts: readonly KeyPart[], direction: Direction): readonly KeyPart[] | undefined {
  return rows.scan(direction, parts, true, parts).next().value?.[0] as readonly KeyPart[] | undefined;
}

/** Formats a shape for an error message. An index entry is shown as its parts, followed by the row's key. */
function shapeText(shape: string): string {
  const names = (types: string): string[] => [...types].flatMap((type) => TYPE_NAMES[type] ?? []);
  const [parts, arrayKey] = shape.split("K");
  return `[${[...names(parts!), ...(arrayKey === undefined ? [] : [`[${names(arrayKey).join(", ")}]`])].join(", ")}]`;
}
