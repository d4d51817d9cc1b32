/**
 * Bundles a program with the simulator into one file, which starts and runs faster than separately compiled sources.
 * Mutants' patches are applied during bundling, so no shipped code contains them.
 * @module
 */
import { build, type Plugin } from "esbuild";
import { type Patch, patchedFiles, ROOT } from "./mutants/patch.ts";

export interface BundleOptions {
  /** From the root of the repository. */
  readonly entry: string;
  readonly outfile: string;
  readonly patches?: readonly Patch[];
}

/** @throws if a patch does not match, or the patched code does not compile */
export async function bundleSimulator({ entry, outfile, patches = [] }: BundleOptions): Promise<void> {
  const patched = await patchedFiles(patches);
  await build({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    logLevel: "error",
    plugins: [planting(patched)],
  });
}

function planting(patched: ReadonlyMap<string, string>): Plugin {
  return {
    name: "planting",
    setup: ({ onLoad }) => {
      if (patched.size === 0) return;
      onLoad({ filter: /\.ts$/ }, ({ path }) => {
        const contents = patched.get(path);
        return contents === undefined ? undefined : { contents, loader: "ts" };
      });
    },
  };
}
