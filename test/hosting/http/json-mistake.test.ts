// The position of a mistake in JSON.

import { parse } from "jsonc-parser";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { jsonMistake } from "../../../src/hosting/http/api/json-mistake.ts";
import { unlessThrown } from "../../../src/kernel/util/unless-thrown.ts";
import { fc } from "../../harness/properties.ts";
import { sample } from "../../harness/seeds.ts";

test("a text has a mistake exactly if JSON.parse refuses it", async () => {
  const inserted = fc.constantFrom("", ...'{}[],:"\\ \n\t0-.eu\0', "null");
  const law = fc.property(fc.json({ maxDepth: 3 }), fc.nat(), fc.nat(2), inserted, (json, place, removed, text) => {
    const at = place % (json.length + 1);
    const edited = json.slice(0, at) + text + json.slice(at + removed);
    assert.is(jsonMistake(edited) === undefined, unlessThrown(() => JSON.parse(edited)) !== undefined, edited);
  });
  await fc.assert(law, { numRuns: sample(500, 3000) });
});

test("a text with comments and trailing commas has a mistake exactly if jsonc-parser finds one", async () => {
  const inserted = fc.constantFrom("", ...'{}[],:"/* \n', "//a\n", "/*,*/", "/*", "//", ",]", ",}");
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(1), inserted), { maxLength: 3 });
  const law = fc.property(fc.json({ maxDepth: 3 }), edits, (json, edits) => {
    const edited = edits.reduce((before, [place, removed, text]) => {
      const at = place % (before.length + 1);
      return before.slice(0, at) + text + before.slice(at + removed);
    }, json);
    const errors = [];
    parse(edited, errors, { allowTrailingComma: true });
    assert.is(jsonMistake(edited, "jsonc") === undefined, errors.length === 0, edited);
  });
  await fc.assert(law, { numRuns: sample(500, 3000) });
});

test("a mistake is named with its line and column", () => {
  assert.equal(jsonMistake('{"a":1,}'), {
    line: 1,
    column: 8,
    problem: 'expected a name in double quotes but found "}"',
  });
  assert.equal(jsonMistake('{\n "a": [1]'), { line: 2, column: 10, problem: 'expected "," or "}" but found the end' });
  assert.match(jsonMistake("ada")!.problem, "expected a value, such as a string in double quotes,");
  for (const syntax of ["json", "jsonc"] as const) assert.is(jsonMistake("[".repeat(200_000), syntax)!.column, 200_001);
});

test.run();
