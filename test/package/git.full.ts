// The last commit, used straight from git: installed as a user would, and cloned as a contributor would.
import { copyFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { getRuntime, root } from "../runtimes.ts";
import { Project } from "./project.ts";

test("installing from a git URL gives the library and the program", () => {
  const project = new Project();
  project.write({ "package.json": { private: true } });
  const commit = project.run("git", ["rev-parse", "HEAD"], root).trim();
  project.install(
    "--allow-git=root",
    `git+${pathToFileURL(root).href.replace(/\/$/, "")}#${commit}`,
    "@opentelemetry/api@1",
    "socket.io-adapter@2",
  );
  assert.match(project.run("npm", ["exec", "--no", "--", "viewstamp", "--version"]), /^\d+\.\d+\.\d+/);
  assert.ok(existsSync(join(project.folder, "node_modules/viewstamp/dist/mod.d.cts")));
  copyFileSync(join(root, "test/package/consumer.mjs"), join(project.folder, "consumer.mjs"));
  for (const name of ["node", "bun", "deno"] as const) {
    const args = [...(name === "deno" ? ["run", "--allow-all"] : []), "consumer.mjs"];
    assert.match(project.run(getRuntime(name).command[0]!, args), "a replica with WebSockets and files answered");
  }
});

test("npm ci in a clone warns of nothing, builds nothing, and installs Bun and Deno", () => {
  const project = new Project();
  project.run("git", ["clone", "--quiet", root, "."]);
  // `npm run --silent` would pass its log level on, and hide the warnings.
  const output = project.run("npm", ["ci", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=warn"]);
  assert.not.match(output, /npm warn/);
  assert.not.ok(existsSync(join(project.folder, "dist")));
  assert.is(project.run("git", ["status", "--porcelain"]), "");
  for (const name of ["bun", "deno"])
    assert.match(project.run("npm", ["exec", "--no", "--", name, "--version"]), /\d\.\d/);
});

test.run();
