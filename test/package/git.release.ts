// The last commit, cloned as a contributor would.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../runtimes.ts";
import { Project } from "./project.ts";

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
