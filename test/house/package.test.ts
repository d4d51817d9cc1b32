// The manifests agree: package.json, deno.json, tsconfig.json and the lock file.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { readManifests, withEntries } from "../../scripts/entries.mjs";
import { readFile } from "./source.ts";

const manifests = readManifests();
const { "package.json": npm, "deno.json": jsr } = manifests;
const changelog = readFile("CHANGELOG.md");
const [inlineImport] = /npm:[^"]+/.exec(readFile("transports/websocket/deno.ts"));

function versionProblems(jsr, changelog: string): string[] {
  const newest = changelog.match(/^## (\d\S*)/m)?.[1];
  const versions = { "deno.json": jsr.version, "CHANGELOG.md": newest };
  const known = { ...npm.devDependencies, ...npm.dependencies };
  const wanted = [...Object.values<string>(jsr.imports), inlineImport].flatMap((address) => {
    const [, name = "", range = ""] = address.match(/^npm:(@?[^@]+)@\^?([^/]+)/) ?? [];
    return name !== "" && known[name]?.replace("^", "") !== range ? [`deno.json wants ${name} ${range}`] : [];
  });
  const own = Object.entries(versions).filter(([, version]) => version !== npm.version);
  return [...own.map(([file, version]) => `${file} says ${version}, package.json ${npm.version}`), ...wanted];
}

const maps = suite("the package");

maps("exports the same modules everywhere (run `npm run entries` if not)", () => {
  assert.equal(manifests, withEntries(manifests));
});

maps("derives every map of a new entry point from one line in deno.json", () => {
  const exports = { ...jsr.exports, "./adapters/extra": "./src/adapters/extra.ts" };
  const next = withEntries({ ...manifests, "deno.json": { ...jsr, exports } });
  const built = {
    module: "./dist/adapters/extra.js",
    import: { types: "./dist/adapters/extra.d.ts", default: "./dist/adapters/extra.js" },
    require: { types: "./dist/adapters/extra.d.cts", default: "./dist/adapters/extra.cjs" },
  };
  const source = exports["./adapters/extra"];
  const bun = { types: { require: built.require.types, default: built.import.types }, default: source };
  assert.equal(next["package.json"].exports["./adapters/extra"], {
    "viewstamp-source": source,
    bun,
    ...built,
    default: source,
  });
  assert.equal(withEntries(next, { hasSources: false })["package.json"].exports["./adapters/extra"], built);
  assert.equal(next["package.json"].typesVersions["*"]["adapters/extra"], ["./dist/adapters/extra.d.cts"]);
  assert.equal(next["tsconfig.json"].compilerOptions.paths["viewstamp/adapters/extra"], ["./src/adapters/extra.ts"]);
  assert.is(next["deno.json"].imports["viewstamp/adapters/extra"], "./src/adapters/extra.ts");
});

maps("contains every source that it names, and a tarball neither names nor contains one", () => {
  const sourcesIn = ({ exports }) => JSON.stringify(exports).match(/(?<="\.\/)(?!dist\/)[^"]+\.ts(?=")/g) ?? [];
  const isPacked = ({ files }, path) => files.includes(path.split("/")[0]);
  const tarball = withEntries(manifests, { hasSources: false })["package.json"];
  assert.ok(sourcesIn(npm).includes("mod.ts"));
  assert.ok(sourcesIn(npm).every((path) => isPacked(npm, path) && !isPacked(tarball, path)));
  assert.equal(sourcesIn(tarball), []);
});

maps("exports the command only to Deno", () => {
  assert.is(jsr.exports["./cli"], "./src/cli/main.ts");
  assert.not.ok("./cli" in npm.exports);
});

maps("has one version, and one range for each dependency", () => {
  assert.equal(versionProblems(jsr, changelog), []);
});

maps("with two versions is detected", () => {
  assert.is(versionProblems({ ...jsr, version: "9.9.9" }, changelog).length, 1);
  assert.is(versionProblems(jsr, "# Changelog\n\n## 9.9.9\n").length, 1);
  assert.is(versionProblems({ ...jsr, imports: { ...jsr.imports, ws: "npm:ws@^1.0.0" } }, changelog).length, 1);
});

maps("pins the version of ws that the build copies", () => {
  assert.is(npm.dependencies.ws, JSON.parse(readFile("node_modules/ws/package.json")).version);
});

maps("locks every dependency by its hash, without a download address", () => {
  const { "": own, ...packages } = JSON.parse(readFile("package-lock.json")).packages;
  assert.equal([own.dependencies, own.devDependencies], [npm.dependencies, npm.devDependencies]);
  const wrong = Object.keys(packages).filter((name) => "resolved" in packages[name] || !packages[name].integrity);
  assert.equal(wrong, []);
});

maps("allows install scripts by name, since npm cannot match a version without an address", () => {
  const { packages } = JSON.parse(readFile("package-lock.json"));
  const scripted = Object.keys(packages).filter((path) => packages[path].hasInstallScript && path !== "");
  const names = new Set(scripted.map((path) => path.split("node_modules/").at(-1)));
  assert.equal(Object.keys(npm.allowScripts).sort(), [...names].sort());
});

maps.run();
