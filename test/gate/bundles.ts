// Suites as one file each, for Node. Through tsx it translates hundreds of sources one by one at each start, and gives every
// closure its name anew whenever it is made.
import { readFile, symlink, writeFile } from "node:fs/promises";
import { SourceMap } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { root } from "../runtimes.ts";

export interface Bundles {
  pathOf(file: string): string;
  /** Replaces the bundle's positions in an output with those in the sources. */
  withSourceLines(file: string, output: string): Promise<string>;
}

/** The files are named from the root of the checkout. Source maps are slow to make and load, so only a failure gets one. */
export async function bundleSuites(files: readonly string[], drive = ""): Promise<Bundles> {
  const outdir = bundleFolder();
  const threadFolder = join(outdir, "host");
  await bundleThread(threadFolder);
  const options = {
    ...FOR_NODE,
    outdir,
    outExtension: { ".js": ".mjs" },
    plugins: [staysInPlace(threadFolder, drive)],
  };
  const entries = files.map((file) => ({ in: file, out: file }));
  // esbuild holds all bundles of a call in memory.
  for (let at = 0; at < entries.length; at += 64) await build({ ...options, entryPoints: entries.slice(at, at + 64) });
  const pathOf = (file: string) => join(outdir, `${file}.mjs`);
  return {
    pathOf,
    async withSourceLines(file, output) {
      const entryPoints = [{ in: file, out: file }];
      const { outputFiles } = await build({ ...options, entryPoints, sourcemap: true, write: false });
      const map = new SourceMap(JSON.parse(outputFiles.find(({ path }) => path.endsWith(".map"))!.text));
      return output.replace(/([^\s(]+)\.mjs:(\d+):(\d+)/g, (place, path, line, column) => {
        const entry = map.findEntry(line - 1, column - 1);
        if (!path.endsWith(file) || !("originalSource" in entry)) return place;
        return `${join(pathOf(file), "..", entry.originalSource)}:${entry.originalLine + 1}:${entry.originalColumn + 1}`;
      });
    },
  };
}

/** Lays out the thread's program as the package does. Otherwise Node 24 strips the types of all sources in every `open`. */
async function bundleThread(folder: string): Promise<void> {
  const program = join(root, "src/host/viewstamp-thread.ts");
  await build({ ...FOR_NODE, entryPoints: [program], outdir: join(folder, "standalone") });
  await writeFile(join(folder, "package.json"), '{ "type": "module" }');
  await symlink(program, join(folder, "viewstamp-thread.ts"));
}

/** A source that looks for files beside itself finds them. The one that starts the thread looks in `threadFolder`. */
function staysInPlace(threadFolder: string, drive: string): Plugin {
  return {
    name: "stays in place",
    setup: ({ onLoad }) =>
      onLoad({ filter: /\.(ts|mjs)$/ }, async ({ path }) => {
        const text = await readFile(path, "utf8");
        const place = path === join(root, "src/host/open-host.ts") ? join(threadFolder, "open-host.ts") : path;
        return {
          contents: text.replace(/\bimport\.meta\.url\b/g, JSON.stringify(pathToFileURL(drive + place))),
          loader: "ts",
        };
      }),
  };
}
