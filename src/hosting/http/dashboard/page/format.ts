/**
 * Numbers, sizes, times and lists as short text.
 * @module
 */

import { unlessThrown } from "../../../../kernel/util/unless-thrown.ts";

export { duration } from "../../../../kernel/util/duration.ts";

export function count(value: number): string {
  return value.toLocaleString("en-US", { maximumFractionDigits: value < 10 ? 1 : 0 });
}

export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function bytes(value: number): string {
  const units = ["B", "KiB", "MiB", "GiB"];
  const at = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, value)) / 10));
  return `${count(value / 1024 ** at)} ${units[at]}`;
}

export function latency(ms: number): string {
  return ms < 1000 ? `${Number(ms.toPrecision(ms < 100 ? 2 : 3))} ms` : `${count(ms / 1000)} s`;
}

/** The local time of day, with the date unless it is today, and the year unless it is this one. */
export function clock(wallMs: number): string {
  const date = new Date(wallMs);
  const time = date.toLocaleTimeString("en-GB");
  const today = new Date();
  if (date.toDateString() === today.toDateString()) return time;
  const year = date.getFullYear() === today.getFullYear() ? undefined : "numeric";
  return `${date.toLocaleDateString("en-US", { year, month: "short", day: "numeric" })} ${time}`;
}

/** Sixteen bytes a line: the offset, the bytes, and their printable ASCII. */
export function hexDump(hex: string): string {
  const lines = (hex.match(/.{1,32}/g) ?? []).map((line, at) => {
    const pairs = line.match(/../g) ?? [];
    const ascii = pairs.map((pair) => String.fromCharCode(Number.parseInt(pair, 16))).join("");
    return `${(16 * at).toString(16).padStart(5, "0")}  ${pairs.join(" ").padEnd(47)}  ${ascii.replace(/[^ -~]/g, ".")}`;
  });
  return lines.join("\n");
}

/** Deeper levels get no further indentation, or a long run of brackets would take quadratic space. */
const MAX_INDENT_LEVELS = 20;

/**
 * Indents a JSON object or array; `undefined` for any other text. Only white space changes, because `JSON.parse` would
 * round large numbers and drop repeated keys.
 */
export function formattedJson(text: string): string | undefined {
  try {
    if (!(JSON.parse(text) instanceof Object)) return undefined;
  } catch {
    return undefined;
  }
  let depth = 0;
  const newLine = (): string => `\n${"  ".repeat(Math.min(depth, MAX_INDENT_LEVELS))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") depth++;
    if (token === "}" || token === "]") depth--;
    if (token === "{" || token === "[" || token === ",") return token + newLine();
    if (token === "}" || token === "]") return newLine() + token;
    if (token === ":") return ": ";
    return token.startsWith('"') ? token : token.replace(/\s/g, "");
  });
}

/** Items with commas between them. An item that could be misread is written as a JSON string. */
export function listText(items: readonly string[]): string {
  return items.map((item) => (/^$|^\s|\s$|[",\p{Cc}\p{Cs}]/u.test(item) ? JSON.stringify(item) : item)).join(", ");
}

/** The inverse of `listText`. */
export function itemsIn(text: string): string[] {
  return [...text.matchAll(/\s*("(?:[^"\\]|\\.)*")\s*(?=,|$)|[^,]+/gs)].flatMap(
    ([item, quoted]) => (quoted && unlessThrown(() => JSON.parse(quoted) as string)) ?? (item.trim() || []),
  );
}

/** `crypto.randomUUID` is missing on a page without TLS. */
export function randomName(): string {
  return crypto.getRandomValues(new BigUint64Array(1))[0]!.toString(36);
}
