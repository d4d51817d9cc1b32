// Compares the figures in a page of the manual with those in the code.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../runtimes.ts";

/** Text that a page must contain, with the code's figures between its parts. */
export interface Claim {
  readonly parts: readonly string[];
  readonly figures: readonly number[];
}

/** Write the page's text without backticks and links, and "…" for any text within the sentence or table cell. */
export function says(parts: TemplateStringsArray, ...figures: number[]): Claim {
  return { parts, figures };
}

const DAY_MS = 86_400_000;
const UNITS = {
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  ms: 1,
  s: 1000,
  seconds: 1000,
  minute: 60_000,
  minutes: 60_000,
  hour: 3_600_000,
  day: DAY_MS,
  days: DAY_MS,
  years: 365 * DAY_MS,
  quarter: 1 / 4,
  eighth: 1 / 8,
  sixteenth: 1 / 16,
  "thirty-second": 1 / 32,
};
const WORDS = { a: 1, an: 1, three: 3, four: 4, five: 5, ten: 10 };
const FIGURE = String.raw`\b(\d+(?:,\d{3})*(?:\.\d+)?|${Object.keys(WORDS).join("|")})(?: (${Object.keys(UNITS).join("|")}))?\b`;

export function read(path: string): string {
  return readFileSync(join(root, path), "utf8");
}

export function plainText(markdown: string): string {
  return markdown
    .replaceAll("`", "")
    .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1")
    .replaceAll(/\s+/g, " ");
}

function patternOf({ parts }: Claim): RegExp {
  const escaped = parts.map((part) => part.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&").replaceAll("…", "[^|]*?"));
  return new RegExp(escaped.join(FIGURE), "i");
}

/** The figures that the text has in the claim's places; `undefined` if it lacks the claim's words. */
export function figuresIn(text: string, claim: Claim): number[] | undefined {
  const match = patternOf(claim).exec(text);
  if (match === null) return undefined;
  return claim.figures.map((_, at) => {
    const [amount, unit] = [match[2 * at + 1], match[2 * at + 2]];
    return (WORDS[amount.toLowerCase()] ?? Number(amount.replaceAll(",", ""))) * (UNITS[unit] ?? 1);
  });
}

/** A message for each claim that the page does not make. */
export function disagreements(markdown: string, claims: readonly Claim[]): string[] {
  const text = plainText(markdown);
  return claims.flatMap((claim) => {
    const stated = figuresIn(text, claim);
    if (stated?.join() === claim.figures.join()) return [];
    const expected = String.raw({ raw: claim.parts }, ...claim.figures);
    return [`the code says "${expected}", but the page ${stated ? `has ${stated.join(", ")}` : "lacks these words"}`];
  });
}

/**
 * Returns a function that reads a figure from a source file, so that a constant need not be exported for this test.
 * `name` is a pattern for what precedes `=` or `:`. The value is arithmetic on numbers and the file's other constants.
 */
export function constantsOf(path: string, text = read(path)): (name: string) => number {
  // The examples in doc comments have figures of their own.
  const code = text.replaceAll(/```ts\n.*?```/gs, "");
  const constant = (name: string): number => {
    const assignment = String.raw`\b${name}(?:: number)?(?: =|:) ((?:[\d.]+[\d_]*|\b[A-Z][A-Z_]+\b|[ *+/<()-])+)(?=[,;}])`;
    const found = new Set([...code.matchAll(new RegExp(assignment, "g"))].map(([, arithmetic]) => arithmetic.trim()));
    if (found.size !== 1) throw new Error(`${path} has ${found.size} values for ${name}`);
    const [arithmetic] = found;
    return new Function(`return ${arithmetic.replaceAll(/\b[A-Z][A-Z_]+/g, (other) => `(${constant(other)})`)}`)();
  };
  return constant;
}
