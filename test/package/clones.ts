// Clones of the working tree or of a commit, for the tests of the ways to install.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../runtimes.ts";

const git = (cwd: string, ...args: string[]) => execFileSync("git", args, { cwd, encoding: "utf8" });
const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), "utf8"));

function commitAll(folder: string): void {
  git(folder, "add", ".");
  git(folder, "-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--quiet", "--message=clone");
}

/** Makes a repository of the working tree or of a commit, without what no install reads. */
export function makeRepository(folder: string, commit?: string): void {
  const paths = [":!test", ":!docs"];
  mkdirSync(folder, { recursive: true });
  if (commit === undefined) {
    for (const file of git(root, "ls-files", "-z", "--cached", "--others", "--exclude-standard", ...paths).split("\0"))
      if (file !== "" && existsSync(join(root, file))) cpSync(join(root, file), join(folder, file));
  } else {
    const input = execFileSync("git", ["archive", commit, ...paths], { cwd: root, maxBuffer: 2 ** 28 });
    execFileSync("tar", ["-x"], { cwd: folder, input });
  }
  git(folder, "init", "--quiet");
  commitAll(folder);
}

export const clone = (from: string, to: string): void => void git(root, "clone", "--quiet", from, to);

/** Makes the repository's build a copy of `dist`, which needs no tools. All other scripts stay. */
export function replaceBuild(repository: string, dist: string): void {
  const build = `import { cpSync } from "node:fs";
    cpSync(${JSON.stringify(dist)}, new URL("../dist", import.meta.url), { recursive: true });`;
  writeFileSync(join(repository, "scripts/build.mjs"), build);
  const { devDependencies: _, ...manifest } = readJson(repository, "package.json");
  writeFileSync(join(repository, "package.json"), `${JSON.stringify(manifest, undefined, 2)}\n`);
  commitAll(repository);
}

/** Copies the checkout's installed dependencies, without those for development. */
export function copyDependencies(to: string): void {
  const { packages } = readJson(root, "package-lock.json");
  for (const path of Object.keys(packages))
    if (path !== "" && packages[path].dev !== true) cpSync(join(root, path), join(to, path), { recursive: true });
}

export const changedFiles = (folder: string): string => git(folder, "status", "--porcelain", "--untracked-files=no");
