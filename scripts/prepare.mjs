// npm runs `prepare` in an install from git or a folder, which needs a build. `npm ci` and `npm pack` need none here.
import { existsSync, mkdirSync, realpathSync, symlinkSync } from "node:fs";
import { sep } from "node:path";
import { readManifests, withEntries, writeJson } from "./entries.mjs";

const { INIT_CWD: startedIn, _PACOTE_NO_PREPARE_: gitDependencies } = process.env;
const isCheckout = startedIn !== undefined && (realpathSync(startedIn) + sep).startsWith(realpathSync(".") + sep);
if (!isCheckout) await import("./build.mjs");
// npm's temporary clone loses its sources as a tarball does: a deploy that is traced for Node would lack them on Bun.
else if (gitDependencies)
  writeJson("package.json", withEntries(readManifests(), { hasSources: false })["package.json"]);
else linkForExamples();

/** Each example is a package of its own, so Node finds the clone only as its dependency. */
function linkForExamples() {
  mkdirSync("examples/node_modules", { recursive: true });
  if (!existsSync("examples/node_modules/viewstamp"))
    symlinkSync("../..", "examples/node_modules/viewstamp", "junction");
}
