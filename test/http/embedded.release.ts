// The example in which three copies of a web app are their own cluster.
import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { HANG_MS } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";

test("examples/embedded counts every visit, although the primary is killed", () => {
  const [program, ...args] = [...getRuntime("node").command, "examples/embedded/main.ts"];
  const { status, stdout, stderr } = spawnSync(program!, args, { cwd: root, encoding: "utf8", timeout: HANG_MS });
  assert.is(status, 0, stdout + stderr);
  assert.equal(stdout.match(/visit \d/g), ["visit 1", "visit 2", "visit 3", "visit 4", "visit 5"]);
});

test.run();
