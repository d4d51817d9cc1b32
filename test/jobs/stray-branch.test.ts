import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { commandFor } from "../harness/program.ts";
import { root, thisRuntime } from "../runtimes.ts";

test("a cancel beside a branch does not end the process, and another unhandled rejection still does", () => {
  const [binary, ...args] = commandFor(thisRuntime(), join(root, "test/jobs/stray-branch.ts"));
  const env = { ...process.env, NO_COLOR: "1", FORCE_COLOR: "0" };
  const { status, stdout, stderr } = spawnSync(binary, args, { encoding: "utf8", env });
  assert.equal([status, stdout], [1, "36 cancelled\n"], stderr);
  assert.match(stderr, /rror: the application's own/);
});

test.run();
