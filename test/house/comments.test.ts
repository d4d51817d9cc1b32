// The formatter wraps code at 120 columns, but leaves comments as they are.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readSources, source } from "./source.ts";

const WIDTH = 120;
/** A directive to the linter must stay on one line. */
const COMMENT = /^\s*(\/\/(?! biome-ignore)|\/\*| \*)/;

const longLinesOf = ({ path, text }) =>
  text
    .split(/\r?\n/)
    .flatMap((line, index) => (line.length > WIDTH && COMMENT.test(line) ? `${path}:${index + 1}` : []));

test("no line of a comment is longer than 120 columns", () => {
  const files = readSources("mod.ts", "src", "transports", "test", "scripts");
  assert.equal(files.filter(({ path }) => !path.includes(".generated.")).flatMap(longLinesOf), []);
});

test("a long line of each kind of comment is found", () => {
  const lines = ["// ", "  /** ", "   * ", 'const text = "'].map((start) => start.padEnd(WIDTH + 1, "x"));
  const planted = source("a.ts", [...lines, "// ".padEnd(WIDTH, "x")].join("\n"));
  assert.equal(longLinesOf(planted), ["a.ts:1", "a.ts:2", "a.ts:3"]);
});

test.run();
