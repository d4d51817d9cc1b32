// Runs the suites of storage, `open`, sharing and the CLI on Windows' build of Node: natively, or else under Wine.
// WINDOWS_NODE names a node.exe of 22.18 or later; otherwise micromamba fetches one. An argument selects suites.

import { execFileSync, spawnSync } from "node:child_process";
import {
  closeSync,
  cpSync,
  globSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative } from "node:path";
import { transformSync } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { equipment, needing } from "../../harness/needs.ts";
import { root } from "../../runtimes.ts";

const LIMIT_MS = 600_000;
const isWindows = process.platform === "win32";
const folder = mkdtempSync(join(tmpdir(), "viewstamp-windows-"));
process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
const env = {
  WINEPREFIX: join(folder, "wine"),
  ...process.env,
  WINEDEBUG: "-all",
  NODE_SKIP_PLATFORM_CHECK: "1",
  NODE_NO_WARNINGS: "1",
  NODE_COMPILE_CACHE: join(folder, "cache"),
};
const has = (program) => spawnSync(program, ["--version"]).status === 0;
const given = process.env.WINDOWS_NODE;
const WINDOWS = equipment(
  "wine and micromamba",
  isWindows || (has("wine") && (given !== undefined || has("micromamba"))),
);
const [binary, ...flags] = isWindows
  ? [process.execPath]
  : ["wine", given ?? join(folder, "node/node.exe"), "--require", "./test/hosting/host/wine.cjs"];

if (WINDOWS.isMet && !isWindows) {
  const from = ["-c", "conda-forge", "--override-channels", "--platform", "win-64"];
  if (given === undefined)
    execFileSync("micromamba", ["create", "-y", "-p", join(folder, "node"), ...from, "nodejs=22"], {
      env: { ...env, CONDA_OVERRIDE_WIN: "10" },
    });
  execFileSync("wine", ["winecfg", "-v", "win10"], { env, stdio: "ignore" });
  if (process.env.WINEPREFIX === undefined) test.after(() => void spawnSync("wineserver", ["-k"], { env }));
}

/** These run `sh`, send signals that Windows lacks, or make symbolic links. */
const POSIX_ONLY = [
  "backups",
  "child",
  "commands",
  "interruption",
  "locks",
  "machine-option",
  "operations",
  "restore-paths",
  "secured",
  "watch",
].map((name) => `test/cli/${name}.`);
/** Windows would skip all tests of the first, and the others only compute, at length. */
const LEFT_OUT = /\/(drive-cache|corruption-fuzz|log-crash)\./;
const suites = ["kernel/storage", "kernel/storage/file", "hosting/host", "cli"]
  .flatMap((part) => readdirSync(join(root, "test", part)).map((name) => `test/${part}/${name}`))
  .filter(
    (file) =>
      /\.(test|release)\.ts$/.test(file) &&
      !LEFT_OUT.test(file) &&
      !POSIX_ONLY.some((prefix) => file.startsWith(prefix)) &&
      file.match(process.argv[2] ?? ""),
  );

/**
 * The Node that Wine can run does not parse `using`, and lacks some built-in methods. So it gets a copy of the checkout
 * without that syntax, in which files import those methods. A preload would not reach the node's thread.
 */
function copyForWine(): string {
  const copy = join(folder, "checkout");
  for (const path of ["mod.ts", "src", "transports", "test", "scripts", "docs", "package.json", "deno.json"])
    cpSync(join(root, path), join(copy, path), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(copy, "node_modules"));
  for (const file of globSync(join(copy, "{src,transports,test}/**/*.{ts,mjs}"))) {
    let text = readFileSync(file, "utf8");
    if (/\busing \w+ =/.test(text)) text = transformSync(text, { loader: "ts", target: "node22" }).code;
    if (/\.(getOrInsert(Computed)?|(to|from)(Hex|Base64))\(/.test(text))
      text += `\nimport "./${relative(dirname(file), join(copy, "test/hosting/host/wine-built-ins.mjs"))}";\n`;
    writeFileSync(file, text);
  }
  return copy;
}

const cwd = WINDOWS.isMet && !isWindows ? copyForWine() : root;

for (const file of suites)
  needing(test, WINDOWS)(`${file} passes on Windows`, () => {
    // Node under Wine cannot use a Unix pipe as its output.
    const log = join(folder, "log");
    const output = openSync(log, "w+");
    const { status } = spawnSync(binary, [...flags, "--conditions=viewstamp-source", file], {
      cwd,
      env,
      stdio: [output, output, output],
      timeout: LIMIT_MS,
    });
    closeSync(output);
    const text = readFileSync(log, "utf8");
    const [total, passed] = ["Total", "Passed"].map((name) => new RegExp(`${name}: +(\\d+)`).exec(text)?.[1]);
    console.log(`${file}: ${passed} of ${total}`);
    if (status !== 0 || total !== passed) console.log(text);
    assert.ok(status === 0 && total !== undefined && total === passed);
  });

test.run();
