import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { needing, SOURCES } from "../harness/needs.ts";
import { patience } from "../harness/within.ts";
import { root, thisRuntime } from "../runtimes.ts";

needing(test, SOURCES)("the cases of the node's thread pass, and their process ends by itself", () => {
  const [binary, ...args] = [...thisRuntime().command, join(root, "test/host/thread-cases.ts")];
  const env = { ...process.env, NO_COLOR: "1" };
  const { status, stdout, stderr } = spawnSync(binary, args, { env, encoding: "utf8", timeout: 90_000 * patience });
  assert.is(status, 0, stdout + stderr);
  assert.match(stdout, /Total: +([1-9]\d*)\s+Passed: +\1\b/);
});

test.run();
