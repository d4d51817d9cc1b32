// The example in which three instances of a web app are their own cluster, started in the clone as its README says.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { HANG_MS } from "../../harness/within.ts";
import { npm, root } from "../../runtimes.ts";

test("examples/embedded counts every visit, although the primary is killed", () => {
  const { status, stdout, stderr } = npm(["start", "--prefix", join(root, "examples/embedded")], HANG_MS);
  assert.is(status, 0, stdout + stderr);
  assert.equal(stdout.match(/visit \d/g), ["visit 1", "visit 2", "visit 3", "visit 4", "visit 5"]);
});

test.run();
