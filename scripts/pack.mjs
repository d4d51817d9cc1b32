// Rewrites package.json while `npm pack` runs, for a package that has no sources. It also hides the `prepare` script. An
// install from git needs that script. A tarball is built already, but npm would warn that it has an install script.
import { readFileSync, writeFileSync } from "node:fs";
import { writeExports } from "./entries.mjs";

const isBefore = process.argv[2] === "before";
const names = ['"prepare":', '"prepare:git":'];
const [from, to] = isBefore ? names : names.reverse();
writeFileSync("package.json", readFileSync("package.json", "utf8").replace(from, to));
writeExports({ hasSources: !isBefore });
