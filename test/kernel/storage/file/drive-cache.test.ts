// Bun on macOS, with a stand-in for the system's library.
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { condition, LINUX, NODE, needing } from "../../../harness/needs.ts";
import { newDirectory } from "../../../hosting/host/support.ts";
import { findRuntime, root } from "../../../runtimes.ts";

const bun = findRuntime("bun");
const withBun = needing(test, LINUX, NODE, condition("Bun", bun !== undefined));
const LIBRARY = "/usr/lib/libSystem.B.dylib";

function factsIfTheCall(outcome: "works" | "fails"): string[] {
  const directory = newDirectory();
  mkdirSync(directory);
  const [binary, ...flags] = bun.command;
  const program = join(root, "test/kernel/storage/file/bun-on-macos.ts");
  return JSON.parse(execFileSync(binary, [...flags, program, directory, outcome], { encoding: "utf8" }));
}

withBun("a sync of a file or directory calls F_FULLFSYNC before it ends, without a warning", () => {
  assert.equal(factsIfTheCall("works"), [LIBRARY, "51 on a file", "synced", "51 on a directory"]);
});

withBun("a failing F_FULLFSYNC gives one warning, and the syncs succeed", () => {
  const [library, first, warning, ...rest] = factsIfTheCall("fails");
  assert.equal([library, first, ...rest], [LIBRARY, "51 on a file", "synced", "51 on a directory"]);
  assert.match(warning, "a power failure can lose acknowledged writes");
});

test.run();
