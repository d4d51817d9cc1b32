/**
 * Finds the first mistake in a text that is not JSON. The engines word their errors differently, and Bun gives no
 * position. jsonc-parser recurses, so a deeply nested text would overflow its stack.
 * @module
 */
import { quoted } from "../../../kernel/auth/rights.ts";

const SPACE = /[ \t\n\r]*/y;
const COMMENT = /\/\/[^\n\r]*|\/\*[\s\S]*?\*\//y;
const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
const CHARACTERS = /[ !#-[\]-\uffff]+|\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y;

export interface JsonMistake {
  /** The first line and column are 1. */
  readonly line: number;
  readonly column: number;
  /** What belongs there, and what is there instead. It quotes the text. */
  readonly problem: string;
}

/** Where the text departs from JSON; `undefined` if it does not. `jsonc` also has comments and trailing commas. */
export function jsonMistake(text: string, syntax: "json" | "jsonc" = "json"): JsonMistake | undefined {
  let at = 0;
  const match = (pattern: RegExp): boolean => {
    pattern.lastIndex = at;
    if (!pattern.test(text)) return false;
    at = pattern.lastIndex;
    return true;
  };
  const next = (): string | undefined => {
    while (match(SPACE) && syntax === "jsonc" && match(COMMENT));
    return text[at];
  };
  const take = (character: string): boolean => next() === character && ++at > 0;
  const endsString = (): boolean => {
    while (match(CHARACTERS));
    return text[at] === '"' && ++at > 0;
  };
  const expected = (what: string): JsonMistake => {
    const before = text.slice(0, at);
    const found = at < text.length ? quoted(text.slice(at, at + 12)) : "the end";
    const problem = `expected ${what} but found ${found}`;
    return { line: before.split("\n").length, column: at - before.lastIndexOf("\n"), problem };
  };
  // A stack instead of recursion, since the text may be nested to any depth.
  const closers: string[] = [];
  for (;;) {
    if (closers.at(-1) === "}") {
      if (!take('"')) return expected("a name in double quotes");
      if (!endsString()) return expected("the rest of the string");
      if (!take(":")) return expected('":"');
    }
    const closer = take("{") ? "}" : take("[") ? "]" : undefined;
    if (closer === undefined) {
      const isString = take('"');
      if (isString && !endsString()) return expected("the rest of the string");
      if (!isString && !match(SCALAR)) return expected("a value, such as a string in double quotes,");
    } else if (!take(closer)) {
      closers.push(closer);
      continue;
    }
    do {
      while (closers.length > 0 && take(closers.at(-1)!)) closers.pop();
      if (closers.length === 0) return next() === undefined ? undefined : expected("the end");
      if (!take(",")) return expected(`"," or "${closers.at(-1)}"`);
    } while (syntax === "jsonc" && next() === closers.at(-1));
  }
}
