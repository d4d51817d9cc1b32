// The example in which three instances of a web app are their own cluster.
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempDisposableSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { HANG_MS } from "../harness/within.ts";
import { getRuntime, root } from "../runtimes.ts";

test("examples/embedded counts every visit, although the primary is killed", () => {
  // The example is a package of its own, so it finds viewstamp only as a dependency.
  using folder = mkdtempDisposableSync(join(tmpdir(), "viewstamp-example-"));
  const cwd = folder.path;
  for (const file of ["package.json", "main.ts", "app.ts"])
    cpSync(join(root, "examples/embedded", file), join(cwd, file));
  mkdirSync(join(cwd, "node_modules"));
  symlinkSync(root, join(cwd, "node_modules/viewstamp"), "junction");
  const [program, ...args] = [...getRuntime("node").command, "main.ts"];
  const { status, stdout, stderr } = spawnSync(program!, args, { cwd, encoding: "utf8", timeout: HANG_MS });
  assert.is(status, 0, stdout + stderr);
  assert.equal(stdout.match(/visit \d/g), ["visit 1", "visit 2", "visit 3", "visit 4", "visit 5"]);
});

test.run();
