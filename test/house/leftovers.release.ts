// The files that trying examples/deploy creates reach neither registry, nor a commit.
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { equipment, needing } from "../harness/needs.ts";
import { HANG_MS } from "../harness/within.ts";
import { findRuntime, getRuntime, npm } from "../runtimes.ts";
import { readFile } from "./source.ts";

const SHIPPED = ["examples/deploy/README.md", "examples/deploy/docker/Dockerfile"];
const LEFTOVERS = [
  "examples/deploy/secret",
  "examples/deploy/systemd/secret",
  "examples/deploy/state.backup",
  "examples/deploy/docker/viewstamp-1.2.3.tgz",
];

const home = mkdtempSync(join(tmpdir(), "viewstamp-leftovers-"));
test.after(() => rmSync(home, { recursive: true, force: true }));

/** Each list stands alone in its folder, so that another cannot hide its gap. */
function checkoutWith(files: Record<string, string>): string {
  const folder = mkdtempSync(join(home, "checkout-"));
  for (const path of [...SHIPPED, ...LEFTOVERS, ...Object.keys(files)]) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), files[path] ?? "");
  }
  return folder;
}

function assertListsOnlyShipped({ status, stdout, stderr }): void {
  assert.is(status, 0, stderr);
  assert.equal(
    [...SHIPPED, ...LEFTOVERS].filter((path) => `${stdout}${stderr}`.includes(path)),
    SHIPPED,
  );
}

const run = (cwd: string, binary: string, ...args: string[]) => spawnSync(binary, args, { cwd, encoding: "utf8" });

test("npm packs no secret, backup or tarball", () => {
  const { name, version, files } = JSON.parse(readFile("package.json"));
  const folder = checkoutWith({ "package.json": JSON.stringify({ name, version, files }) });
  assertListsOnlyShipped(npm(["pack", folder, "--dry-run", "--json", "--offline"], HANG_MS));
});

needing(test, equipment("Deno", findRuntime("deno") !== undefined))("JSR gets no secret, backup or tarball", () => {
  const { name, version, license, publish } = JSON.parse(readFile("deno.json"));
  const manifest = JSON.stringify({ name, version, license, publish, exports: "./mod.ts" });
  const folder = checkoutWith({ "deno.json": manifest, "mod.ts": "export {};" });
  assertListsOnlyShipped(run(folder, getRuntime("deno").command[0], "publish", "--dry-run", "--allow-dirty"));
});

needing(test, equipment("git", run(home, "git", "--version").status === 0))("git ignores them", () => {
  const folder = checkoutWith({ ".gitignore": readFile(".gitignore") });
  run(folder, "git", "init");
  assertListsOnlyShipped(run(folder, "git", "ls-files", "--others", "--exclude-from=.gitignore"));
});

test.run();
