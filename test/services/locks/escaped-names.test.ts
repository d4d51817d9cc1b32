// The errors and warnings of locks that are no `ViewstampError` escape a name too.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { stolenError } from "../../../src/services/locks/client/errors.ts";

test("a name cannot control the terminal, and an ordinary one stays as it is", () => {
  assert.match(stolenError("a\x9b\u202e").message, '"a\\u009b\\u202e"');
  assert.match(stolenError("Zoë/東京").message, '"Zoë/東京"');
});

test.run();
