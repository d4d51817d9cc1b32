// Builds and packs the checkout as FOLDER/viewstamp.tgz, and installs that beside the consumer's programs. It needs no
// network: the dependencies are those of the checkout. With --scripts, npm runs the scripts that it runs for a release.
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readManifests, withEntries } from "../../scripts/entries.mjs";
import { npm, root } from "../runtimes.ts";
import { copyDependencies } from "./clones.ts";

const [home, scripts] = process.argv.slice(2);
const readJson = (file: string) => JSON.parse(readFileSync(join(root, file), "utf8"));
const { name, version, exports } = readJson("package.json");

if (!scripts) execFileSync(process.execPath, ["scripts/build.mjs"], { cwd: root, stdio: "inherit" });
const { status, stdout, stderr } = npm(["pack", `--ignore-scripts=${!scripts}`, "--pack-destination", home], 600_000);
if (status !== 0) throw new Error(`npm pack failed:\n${stdout}${stderr}`);
renameSync(join(home, `${name}-${version}.tgz`), join(home, "viewstamp.tgz"));

execFileSync("tar", ["-xzf", "viewstamp.tgz"], { cwd: home });
if (!scripts) {
  // `prepack` would do this in the checkout, which other checks are reading.
  const manifest = withEntries(readManifests(), { hasSources: false })["package.json"];
  for (const path of readJson("package.json").files)
    if (!manifest.files.includes(path)) rmSync(join(home, "package", path), { recursive: true });
  writeFileSync(join(home, "package/package.json"), JSON.stringify(manifest));
  execFileSync("tar", ["-czf", "viewstamp.tgz", "package"], { cwd: home });
}
mkdirSync(join(home, "node_modules"), { recursive: true });
renameSync(join(home, "package"), join(home, "node_modules", name));
copyDependencies(home);
const copy = (from: string, to = from) => cpSync(join(root, from), join(home, to), { recursive: true });
// `viewstamp/otel` and the Socket.IO adapter cannot be imported without their optional peers.
const peers = ["@opentelemetry/api", "socket.io-adapter", "debug", "ms"].map((peer) => `node_modules/${peer}`);
for (const path of peers) copy(path);
for (const file of ["consumer.mjs", "program.mjs", "two-builds.mjs", "import-only.mjs", "lazy-loading.mjs"])
  copy(`test/package/${file}`, file);
copy("test/types", "types");

const paths = Object.keys(exports).filter((path) => path !== "./package.json");
const imports = paths.map((path, index) => `import * as module${index} from "${name}${path.slice(1)}";\n`).join("");
const files = ["types.mts", "types.cts"];
for (const file of files)
  writeFileSync(join(home, file), `${imports}export const all = [${paths.map((_, index) => `module${index}`)}];\n`);

/** No Node types and no skipLibCheck: our declarations must stand alone. */
const compilerOptions = {
  target: "ES2022",
  module: "Node16",
  types: [],
  strict: true,
  exactOptionalPropertyTypes: true,
  allowImportingTsExtensions: true,
  noEmit: true,
  skipLibCheck: false,
};
writeFileSync(join(home, "tsconfig.json"), JSON.stringify({ compilerOptions, files, include: ["types"] }));
writeFileSync(join(home, "package.json"), '{ "private": true, "type": "module" }\n');
