// The position of a mistake in JSON.
import fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { jsonMistake } from "../../src/http/api/json-mistake.ts";
import { unlessThrown } from "../../src/util/unless-thrown.ts";

test("a text has a mistake exactly if JSON.parse refuses it", () => {
  const inserted = fc.constantFrom("", ...'{}[],:"\\ \n\t0-.eu\0', "null");
  const law = fc.property(fc.json({ maxDepth: 3 }), fc.nat(), fc.nat(2), inserted, (json, place, removed, text) => {
    const at = place % (json.length + 1);
    const edited = json.slice(0, at) + text + json.slice(at + removed);
    assert.is(jsonMistake(edited) === undefined, unlessThrown(() => JSON.parse(edited)) !== undefined, edited);
  });
  fc.assert(law, { seed: 1, numRuns: 3000 });
});

test("a mistake is named with its line and column", () => {
  assert.is(jsonMistake('{"a":1,}'), 'at line 1, column 8, expected a name in double quotes but found "}"');
  assert.is(jsonMistake('{\n "a": [1]'), 'at line 2, column 10, expected "," or "}" but found the end');
  assert.match(jsonMistake("ada")!, "column 1, expected a value, such as a string in double quotes,");
  assert.match(jsonMistake("[".repeat(200_000))!, "column 200001");
});

test.run();
