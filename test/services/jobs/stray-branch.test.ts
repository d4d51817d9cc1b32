import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { condition, needing } from "../../harness/needs.ts";
import { commandFor } from "../../harness/program.ts";
import { findRuntime, root, thisRuntime } from "../../runtimes.ts";

test("a cancel beside a branch does not end the process, and another unhandled rejection still does", () => {
  const [binary, ...args] = commandFor(thisRuntime(), join(root, "test/services/jobs/stray-branch.ts"));
  const env = { ...process.env, NO_COLOR: "1" };
  const { status, stdout, stderr } = spawnSync(binary, args, { encoding: "utf8", env });
  assert.equal([status, stdout], [1, "36 cancelled\n"], stderr);
  assert.match(stderr, /rror: the application's own/);
});

const node = findRuntime("node")?.command[0];
const withNode = needing(test, condition("Node", node !== undefined));

withNode("two copies of the package change nothing for other rejections, in any mode of Node", () => {
  const entryPoints = [join(root, "src/services/jobs/client/stray-rejections.ts")];
  const [{ text }] = buildSync({ entryPoints, bundle: true, write: false, globalName: "copy" }).outputFiles;
  const outcome = (mode: string, copies: number) => {
    const input = `Error.stackTraceLimit = 0;
      for (let n = 0; n < ${copies}; n++) { ${text}; copy.harmless(new Error()) }
      process.on("uncaughtException", (error, origin) => console.log(error.message, origin));
      process.once("unhandledRejection", (error) => console.log("heard", error.message));
      console.log(process.listenerCount("unhandledRejection"));
      for (const name of "abc") Promise.reject(new Error(name));`;
    const { status, stdout, stderr } = spawnSync(node, [`--unhandled-rejections=${mode}`], { input, encoding: "utf8" });
    assert.match(stdout, "heard a");
    return [status, stdout, stderr.replaceAll(/node:\d+/g, "")];
  };
  for (const mode of ["throw", "strict", "warn", "warn-with-error-code", "none"])
    assert.equal(outcome(mode, 2), outcome(mode, 0), mode);
});

test.run();
