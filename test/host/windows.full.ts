// Runs the suites of storage, `open`, sharing and the CLI on Windows' build of Node: natively, or else under Wine.
// WINDOWS_NODE names a node.exe of 22.18 or later; otherwise micromamba fetches one. An argument selects suites.

import { execFileSync, spawnSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bundleSuites } from "../gate/bundles.ts";
import { rowOf } from "../gate/table.ts";
import { equipment, needing } from "../harness/needs.ts";
import { root } from "../runtimes.ts";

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
  : ["wine", given ?? join(folder, "node/node.exe"), "--require", "./test/host/wine.cjs"];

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
/** Windows would skip all its tests. */
const LINUX_ONLY = "test/storage/file/drive-cache.test.ts";
const suites = ["storage", "storage/file", "host", "cli"]
  .flatMap((part) => readdirSync(join(root, "test", part)).map((name) => `test/${part}/${name}`))
  .filter(
    (file) =>
      file.endsWith(".test.ts") &&
      file !== LINUX_ONLY &&
      rowOf(file).quickOn?.length !== 0 &&
      !POSIX_ONLY.some((prefix) => file.startsWith(prefix)) &&
      file.match(process.argv[2] ?? ""),
  );

const PROGRAMS = [
  "src/cli/main.ts",
  "test/host/holder.ts",
  "test/host/member.ts",
  "test/compat/notes-machine.ts",
  "test/cli/two-machines.ts",
];
// Wine shows the root directory as a drive. The Node that it runs cannot parse `await using`.
const { pathOf } = await bundleSuites([...suites, ...PROGRAMS], ...(isWindows ? [] : ["/Z:", "node22"]));
env.VIEWSTAMP_PREBUNDLED = dirname(pathOf("any"));

for (const file of suites)
  needing(test, WINDOWS)(`${file} passes on Windows`, () => {
    // Node under Wine cannot use a Unix pipe as its output.
    const log = join(folder, "log");
    const output = openSync(log, "w+");
    const { status } = spawnSync(binary, [...flags, pathOf(file)], {
      cwd: root,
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
