/**
 * Bundles a program with the simulator into one file, which starts at once and runs faster than sources that are
 * translated one by one. Patches are planted while the sources are read: nothing in `src` knows of them, and nothing that is
 * shipped has them.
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

/** @throws if a patch does not fit, or if what comes out is no program */
export async function bundleSimulator({ entry, outfile, patches = [] }: BundleOptions): Promise<void> {
  const patched = await patchedFiles(patches);
  await build({
    absWorkingDir: ROOT,
    entryPoints: [entry],
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node20",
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
