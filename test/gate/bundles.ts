// Bundled suites, for Node. Through tsx it translates hundreds of sources one by one at each start, and gives every
// closure its name anew whenever it is made.
import { existsSync, readFileSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { SourceMap } from "node:module";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { root } from "../runtimes.ts";

export interface Bundles {
  pathOf(file: string): string;
  /** Replaces the bundle's positions in an output with those in the sources. */
  withSourceLines(output: string): string;
}

/** The files are named from the root of the checkout. Source maps are slow to load, so only a failure uses them. */
export async function bundleSuites(files: readonly string[], drive = "", target = FOR_NODE.target): Promise<Bundles> {
  const outdir = bundleFolder();
  const threadFolder = join(outdir, "host");
  await bundleThread(threadFolder, drive, target);
  const options = {
    ...FOR_NODE,
    target,
    entryPoints: files.map((file) => ({ in: file, out: file })),
    splitting: true,
    outdir,
    outExtension: { ".js": ".mjs" },
    plugins: [staysInPlace(threadFolder, drive)],
  };
  await build({ ...options, sourcemap: "external", sourcesContent: false });
  return {
    pathOf: (file) => join(outdir, `${file}.mjs`),
    withSourceLines: (output) =>
      output.replace(/([^\s(]+\.mjs):(\d+):(\d+)/g, (place, name, line, column) => {
        const map = `${name.startsWith("file:///") ? fileURLToPath(name) : name}.map`;
        const entry =
          existsSync(map) && new SourceMap(JSON.parse(readFileSync(map, "utf8"))).findEntry(line - 1, column - 1);
        if (!entry.originalSource) return place;
        return `${join(map, "..", entry.originalSource)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
      }),
  };
}

/**
 * Lays out the thread's program as the package does. Otherwise Node strips the types of all sources in every `open`.
 */
async function bundleThread(folder: string, drive: string, target: string): Promise<void> {
  const program = join(root, "src/host/viewstamp-thread.ts");
  await build({ ...FOR_NODE, target, entryPoints: [program], outdir: join(folder, "standalone") });
  await writeFile(join(folder, "package.json"), '{ "type": "module" }');
  // A test's machines import the sources, so their thread must too. An ordinary Windows account cannot make a link.
  await writeFile(join(folder, "viewstamp-thread.js"), `import ${JSON.stringify(pathToFileURL(drive + program))};`);
}

/** A source that looks for files beside itself finds them. The one that starts the thread looks in `threadFolder`. */
function staysInPlace(threadFolder: string, drive: string): Plugin {
  return {
    name: "stays in place",
    setup: ({ onLoad }) =>
      onLoad({ filter: /\.(ts|mjs)$/ }, async ({ path }) => {
        const text = await readFile(path, "utf8");
        const place = path === join(root, "src/host/open-host.ts") ? join(threadFolder, "open-host.js") : path;
        return {
          contents: text.replace(/\bimport\.meta\.url\b/g, JSON.stringify(pathToFileURL(drive + place))),
          loader: "ts",
        };
      }),
  };
}
