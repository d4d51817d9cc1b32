// Times `open({ data })` in new processes, from the import to the first put:
// `npm run build && node test/bench/start.mjs`. Arguments name the folders of other built packages, which take turns
// with this one. Bun and Deno can run it too.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { parseArgs } from "node:util";

const { values, positionals } = parseArgs({
  options: { starts: { type: "string", default: "15" } },
  allowPositionals: true,
});
const pathOf = (path) => fileURLToPath(new URL(path, import.meta.url));
const flags = "Deno" in globalThis ? ["run", "--allow-all"] : [];

function start(folder) {
  const data = mkdtempSync(join(tmpdir(), "viewstamp-start-"));
  try {
    const args = [...flags, pathOf("start-program.mjs"), pathToFileURL(resolve(folder, "dist/mod.js")).href, data];
    return JSON.parse(execFileSync(process.execPath, args, { encoding: "utf8" }));
  } finally {
    rmSync(data, { recursive: true });
  }
}

const folders = [pathOf("../.."), ...positionals];
const rounds = Array.from({ length: Number(values.starts) }, () => folders.map(start));
for (const [index, folder] of folders.entries()) {
  console.log(folder);
  for (const name of Object.keys(rounds[0][index])) {
    const sorted = rounds.map((round) => Math.round(round[index][name])).sort((a, b) => a - b);
    console.log(`  ${name}: ${sorted[sorted.length >> 1]} ms (${sorted[0]} to ${sorted.at(-1)})`);
  }
}
