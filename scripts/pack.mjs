// Rewrites package.json while a tarball is packed, and restores it. The tarball leaves out the sources, because Bun
// starts sooner from the build. It also hides `prepare`, which only git and folders need: npm would warn of an install
// script.
import { readManifests, withEntries, writeJson } from "./entries.mjs";

const isBefore = process.argv[2] === "before";
const [from, to] = isBefore ? ["prepare", "prepare:git"] : ["prepare:git", "prepare"];
const manifest = withEntries(readManifests(), { hasSources: !isBefore })["package.json"];
const scripts = Object.entries(manifest.scripts).map(([name, line]) => [name === from ? to : name, line]);
writeJson("package.json", { ...manifest, scripts: Object.fromEntries(scripts) });
