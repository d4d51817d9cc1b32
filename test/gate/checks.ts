// The checks that are not suites: types, the linter and the packed package.
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { readJson } from "../../scripts/entries.mjs";
import { getRuntime, type Runtime, root, thisRuntime } from "../runtimes.ts";
import type { Job } from "./queue.ts";
import type { Level } from "./suites.ts";

const check = (name: string, command: readonly string[]): Job => ({ name, command, limitMs: 30 * 60_000 });
const own = (path: string, ...args: string[]) => [...thisRuntime().command, join(root, path), ...args];
const tool = (path: string, ...args: string[]) => own(`node_modules/${path}`, ...args);
const deno = (...args: string[]) => [getRuntime("deno").command[0], ...args];
const isThorough = (level: Level) => level === "release" || level === "full";

export function sourceChecks(level: Level): Job[] {
  const tsc = check("types: tsc", tool("typescript-7/bin/tsc", "--noEmit"));
  if (level === "short") return [tsc];
  const lint = check("lint: biome", tool("@biomejs/biome/bin/biome", "check", "--error-on-warnings"));
  if (!isThorough(level)) return [tsc, lint];
  // An example with a tsconfig.json needs other options than the library, and its own suite checks it with those.
  const examples = readdirSync(join(root, "examples"), { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && entry.name !== "node_modules")
    .map(({ name }) => `examples/${name}`)
    .filter((folder) => !existsSync(join(root, folder, "tsconfig.json")));
  return [tsc, lint, check("types: deno check", deno("check", "mod.ts", "src", "transports", ...examples))];
}

/** Leaves `viewstamp.tgz` in `home`, and installs it there. npm's scripts rewrite package.json while they run. */
export const packing = (home: string, withScripts: boolean): Job =>
  check("package: build and pack", own("test/package/install.ts", home, withScripts ? "--scripts" : ""));

export function packageChecks(level: Level, runtimes: readonly Runtime[], home: string): Job[] {
  const tarball = join(home, "viewstamp.tgz");
  const hasDeno = runtimes.some(({ name }) => name === "deno");
  const inHome = {
    attw: tool("@arethetypeswrong/cli/dist/index.js", tarball),
    publint: tool("publint/src/cli.js", tarball, "--strict"),
    "consumer's types": tool("typescript/bin/tsc", "-p", home),
    bundles: own("test/package/bundles.mjs"),
    sizes: own("test/package/sizes.mjs"),
    kernel: own("test/package/kernel.mjs"),
    ...Object.fromEntries(runtimes.flatMap(consumersOn)),
  };
  const entries = Object.values<string>(readJson("deno.json").exports);
  return [
    ...Object.entries(inHome).map(([name, command]) => ({ ...check(`package: ${name}`, command), cwd: home })),
    ...(hasDeno ? [check("package: deno doc", deno("doc", "--lint", ...entries))] : []),
    ...(isThorough(level) ? [check("package: deno publish", deno("publish", "--dry-run", "--allow-dirty"))] : []),
  ];
}

function consumersOn({ name, command: [binary] }: Runtime): [string, string[]][] {
  const run = name === "deno" ? [binary, "run", "--allow-all"] : [binary];
  const watch = own("test/package/watch.mjs", ...run);
  const commands = {
    library: [...run, "consumer.mjs"],
    viewstamp: [process.execPath, "program.mjs", ...run, "node_modules/viewstamp/scripts/viewstamp.js"],
    "--watch": [...watch, "--watch"],
    ...(name === "node" && {
      "tsx watch": [...watch, join(root, "node_modules/tsx/dist/cli.mjs"), "watch"],
      preloads: [...run, join(root, "test/package/preloads.mjs")],
      "failed load": [...run, join(root, "test/package/failed-load.mjs")],
      "import and require": [...run, "two-builds.mjs"],
      "lazy loading": [...run, "lazy-loading.mjs"],
      "import has no effect": [...run, "import-only.mjs"],
    }),
  };
  return Object.entries(commands).map(([title, command]) => [`${name} ${title}`, command]);
}
