// The suites of `open` and of its shutdown pass with `thread: false` too. An argument selects suites.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { HANG_MS } from "../../harness/within.ts";
import { root, thisRuntime } from "../../runtimes.ts";

const SUITES = [
  "test/hosting/host/open.test.ts",
  "test/hosting/host/exit-on-stop.test.ts",
  "test/hosting/host/exit-on-stop.release.ts",
  "test/hosting/host/replace.test.ts",
  "test/hosting/host/restarts.test.ts",
  "test/hosting/host/shared.test.ts",
  "test/hosting/host/growing.test.ts",
];

for (const suite of SUITES.filter((path) => path.includes(process.argv[2] ?? ""))) {
  test(`${suite} passes without a thread`, () => {
    const [binary, ...args] = [...thisRuntime().command, join(root, suite)];
    const env = { ...process.env, NO_COLOR: "1", TEST_WITHOUT_THREAD: "1" };
    const options = { env, encoding: "utf8", timeout: 2 * HANG_MS } as const;
    const { status, stdout, stderr } = spawnSync(binary, args, options);
    assert.is(status, 0, stdout + stderr);
    assert.match(stdout, /Total: +([1-9]\d*)\s+Passed: +\1\b/);
  });
}

test.run();
