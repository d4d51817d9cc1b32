// Programs that a test starts, writes or bundles.
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { BuildOptions } from "esbuild";
import { type Runtime, root } from "../runtimes.ts";

/** Inside the checkout, so that packages are found from there. Node strips no types in this folder. */
const cacheFolder = join(root, "node_modules", ".cache", "viewstamp");

/** For a test that needs the sources changed, such as with a planted bug or smaller limits. */
export const FOR_NODE: BuildOptions = {
  absWorkingDir: root,
  bundle: true,
  packages: "external",
  format: "esm",
  platform: "node",
  target: "node26",
  logLevel: "error",
};

export const commandFor = (runtime: Runtime, file: string): readonly string[] => [...runtime.command, file];

/** A new one, which goes when this process ends. */
export function bundleFolder(): string {
  mkdirSync(cacheFolder, { recursive: true });
  const folder = mkdtempSync(join(cacheFolder, "program-"));
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
