// Suites as one file each, for Node. Through tsx it translates hundreds of sources one by one at each start, and gives every
// closure its name anew whenever it is made.
import { readFile, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { root } from "../runtimes.ts";

/** Bundles these files, named from the root of the checkout; gives the arguments with which Node runs one of them. */
export async function bundleSuites(files: readonly string[], drive = ""): Promise<(file: string) => readonly string[]> {
  const outdir = bundleFolder();
  const threadFolder = join(outdir, "host");
  await bundleThread(threadFolder);
  await build({
    ...FOR_NODE,
    entryPoints: files.map((file) => ({ in: file, out: file })),
    outdir,
    outExtension: { ".js": ".mjs" },
    sourcesContent: false,
    plugins: [staysInPlace(threadFolder, drive)],
  });
  return (file) => ["--enable-source-maps", join(outdir, `${file}.mjs`)];
}

/** Lays out the thread's program as the package does. Otherwise Node 24 strips the types of all sources in every `open`. */
async function bundleThread(folder: string): Promise<void> {
  const program = join(root, "src/host/viewstamp-thread.ts");
  await build({ ...FOR_NODE, entryPoints: [program], outdir: join(folder, "standalone"), sourcemap: false });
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
