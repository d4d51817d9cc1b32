// The entry points. `exports` in deno.json is the one list that is edited by hand. To add an entry point, add it there
// and run `npm run entries`, which rewrites the maps that follow from it in package.json, tsconfig.json and deno.json.
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const pathOf = (file) => new URL(`../${file}`, import.meta.url);
export const readJson = (file) => JSON.parse(readFileSync(pathOf(file), "utf8"));

/** The name of a source file's output in `dist`, without an extension and without the layer of `src`. */
export const outputOf = (source) =>
  source.replace(/^\.\/(src\/((kernel|services|hosting)\/)?)?/, "").replace(/\.ts$/, "");

/** Deno runs the command as the entry point `./cli`. npm has `bin` for that, so its exports are only these. */
export const libraryEntries = ({ exports: { "./cli": _, ...entries } } = readJson("deno.json")) => entries;

const SOURCES = ["mod.ts", "src", "transports", "scripts/shims"];
/** With `--conditions` and this name, Node runs the sources of a clone. The tarball has neither. */
const SOURCE_CONDITION = "viewstamp-source";

/** What `imports` does for the build, for a bundler that takes the sources: a page gets none of a node's I/O. */
const BROWSER_SOURCES = {
  "./src/hosting/host/open-host.ts": "./scripts/shims/no-host.js",
  "./transports/websocket/listener.ts": "./scripts/shims/no-listener.js",
};

/** The manifests, by file name, with their maps derived from the list of entry points. */
export function withEntries(manifests, { hasSources = true } = {}) {
  const { "package.json": npm, "deno.json": jsr, "tsconfig.json": compiler } = manifests;
  const entries = Object.entries(libraryEntries(jsr)).map(([path, source]) => ({
    path,
    source,
    specifier: npm.name + path.slice(1),
    dist: `./dist/${outputOf(source)}`,
  }));
  const mapOf = (pair, from = entries) => Object.fromEntries(from.map(pair));
  const subpaths = entries.filter(({ path }) => path !== ".");
  // Bun installs from git without a build, so it runs the sources. TypeScript then finds no declarations in `dist`,
  // and goes on to `default`.
  const typesOf = (dist) => ({ require: `${dist}.d.cts`, default: `${dist}.d.ts` });
  const targetsOf = ({ source, dist }) =>
    hasSources
      ? {
          [SOURCE_CONDITION]: source,
          bun: { types: typesOf(dist), default: source },
          ...conditionsOf(dist),
          default: source,
        }
      : conditionsOf(dist);
  const foreign = Object.entries(jsr.imports).filter(([name]) => name.split("/")[0] !== npm.name);
  return {
    "package.json": {
      ...npm,
      files: [...(hasSources ? SOURCES : []), ...npm.files.filter((path) => !SOURCES.includes(path))],
      browser: hasSources ? BROWSER_SOURCES : {},
      exports: { ...mapOf((entry) => [entry.path, targetsOf(entry)]), "./package.json": "./package.json" },
      // TypeScript's `node10` resolution, the default of `module: commonjs` before version 6, ignores `exports`.
      typesVersions: { "*": mapOf(({ path, dist }) => [path.slice(2), [`${dist}.d.cts`]], subpaths) },
    },
    "deno.json": {
      ...jsr,
      imports: { ...Object.fromEntries(foreign), ...mapOf(({ specifier, source }) => [specifier, source]) },
    },
    "tsconfig.json": {
      ...compiler,
      compilerOptions: { ...compiler.compilerOptions, paths: mapOf(({ specifier, source }) => [specifier, [source]]) },
    },
  };
}

/** Bundlers match `module` for `require` too, so a bundle holds one copy of the package and can drop unused code. */
function conditionsOf(dist) {
  return {
    module: `${dist}.js`,
    import: { types: `${dist}.d.ts`, default: `${dist}.js` },
    require: { types: `${dist}.d.cts`, default: `${dist}.cjs` },
  };
}

export function readManifests() {
  return Object.fromEntries(["package.json", "deno.json", "tsconfig.json"].map((file) => [file, readJson(file)]));
}

export const writeJson = (file, value) => writeFileSync(pathOf(file), `${JSON.stringify(value, undefined, 2)}\n`);

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  for (const [file, manifest] of Object.entries(withEntries(readManifests()))) writeJson(file, manifest);
}
