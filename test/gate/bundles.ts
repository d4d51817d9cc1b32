// Suites as one file each, for Node. Through tsx it translates hundreds of sources one by one at each start, and gives every
// closure its name anew whenever it is made.
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";

/** Bundles these files, named from the root of the checkout; gives the arguments with which Node runs one of them. */
export async function bundleSuites(files: readonly string[]): Promise<(file: string) => readonly string[]> {
  const outdir = bundleFolder();
  await build({
    ...FOR_NODE,
    entryPoints: files.map((file) => ({ in: file, out: file })),
    outdir,
    outExtension: { ".js": ".mjs" },
    sourcesContent: false,
    plugins: [staysInPlace],
  });
  return (file) => ["--enable-source-maps", join(outdir, `${file}.mjs`)];
}

/** A source that looks for files beside itself finds them. */
const staysInPlace: Plugin = {
  name: "stays in place",
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.(ts|mjs)$/ }, async ({ path }) => {
      const text = await readFile(path, "utf8");
      return { contents: text.replace(/\bimport\.meta\.url\b/g, JSON.stringify(pathToFileURL(path))), loader: "ts" };
    }),
};
