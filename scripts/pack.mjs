// Hides the `prepare` script while `npm pack` runs. An install from git needs that script. A tarball is built already,
// but npm would warn that it has an install script.
import { readFileSync, writeFileSync } from "node:fs";

const names = ['"prepare":', '"prepare:git":'];
const [from, to] = process.argv[2] === "before" ? names : names.reverse();
writeFileSync("package.json", readFileSync("package.json", "utf8").replace(from, to));
