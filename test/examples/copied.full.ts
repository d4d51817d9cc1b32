// Each example, copied out of the repository, runs on the packed tarball with the commands of its README.
import { execSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Project } from "../package/project.ts";
import { root } from "../runtimes.ts";

/** These examples would serve until they are stopped. */
const FLAGS_TO_END = { playground: "--build", "live-page": "--check", agent: "--check", auction: "--check" };
const scratch = mkdtempSync(join(tmpdir(), "viewstamp-examples-"));
const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const tarball = new Project().tarball();
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^npm_/i.test(name)));

function run(command: string, cwd: string): void {
  try {
    execSync(command, { cwd, env, stdio: "pipe", timeout: 300_000 });
  } catch (error) {
    throw new Error(`${command}: ${error.stdout}${error.stderr}`);
  }
}

test.after(() => rmSync(scratch, { recursive: true, force: true }));

for (const name of readdirSync(join(root, "examples")).filter((one) => !/^(deploy|node_modules)$|\.md$/.test(one))) {
  test(name, () => {
    const folder = join(scratch, name);
    cpSync(join(root, "examples", name), folder, { recursive: true, filter: (path) => !path.endsWith("dist") });
    const read = (file: string) => readFileSync(join(folder, file), "utf8");
    assert.match(read("README.md"), /^(npm start|node in-memory\.mjs)\b/m);
    // Deno would look for a listed dependency on npm, and these two are to be copied on Deno too.
    const listed = JSON.parse(read("package.json")).dependencies?.viewstamp;
    assert.is(listed, ["lock-server", "edge-worker"].includes(name) ? undefined : `^${version}`);
    run(`npm install --prefer-offline --no-audit --no-fund ${tarball}`, folder);
    run(`npm start -- ${FLAGS_TO_END[name] ?? ""}`, folder);
    if (JSON.parse(read("package.json")).scripts.test) run("npm test", folder);
    if (name === "playground") assert.ok(existsSync(join(folder, "dist/index.html")));
  });
}

test.run();
