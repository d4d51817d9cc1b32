// How a TypeScript program is started as a process of its own. Node would translate hundreds of sources one by one at
// each start, which takes it five times as long as all the rest: it is given one file. Bun and Deno take the sources.
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { type BuildOptions, buildSync } from "esbuild";
import { PREBUNDLED, type Runtime, root } from "../runtimes.ts";

/** Inside the checkout, so that packages are found from there. */
const cacheFolder = join(root, "node_modules", ".cache", "viewstamp");

export const FOR_NODE: BuildOptions = {
  absWorkingDir: root,
  bundle: true,
  packages: "external",
  format: "esm",
  platform: "node",
  target: "node26",
  logLevel: "error",
};

const bundles = new Map<string, string>();

export function isNode({ name }: Runtime): boolean {
  return name === "node" || name === "newer";
}

export function commandFor(runtime: Runtime, file: string): readonly string[] {
  const [binary = ""] = runtime.command;
  if (isNode(runtime) && file.endsWith(".js")) return [binary, file];
  return isNode(runtime) ? [binary, bundleOf(file)] : [...runtime.command, file];
}

/** A new one, which goes when this process ends. */
export function bundleFolder(): string {
  mkdirSync(cacheFolder, { recursive: true });
  const folder = mkdtempSync(join(cacheFolder, "program-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

function bundleOf(file: string): string {
  if (PREBUNDLED !== undefined) return join(PREBUNDLED, `${relative(root, file)}.mjs`);
  const known = bundles.get(file);
  if (known !== undefined) return known;
  const outfile = join(bundleFolder(), `${basename(file, ".ts")}.mjs`);
  buildSync({ ...FOR_NODE, entryPoints: [file], outfile });
  bundles.set(file, outfile);
  return outfile;
}
