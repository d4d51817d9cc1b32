// A longer run of the law, and the mutants of the journal. An argument selects mutants by name.
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { patchedFiles, ROOT } from "../simulation/mutants/patch.ts";
import { JOURNAL_MUTANTS, UNDO_MUTANTS } from "./law/mutants.ts";

const MUTANTS = [...JOURNAL_MUTANTS, ...UNDO_MUTANTS].filter(({ name }) => name.match(process.argv[2] ?? ""));
const folder = mkdtempSync(join(tmpdir(), "viewstamp-law-"));
symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"), "junction");
test.after(() => rmSync(folder, { recursive: true }));

async function outputOf(suite: string, patches, title = "") {
  const texts = await patchedFiles(patches);
  const outfile = join(folder, "suite.mjs");
  const load = ({ path }) => (texts.has(path) ? { contents: texts.get(path), loader: "ts" } : undefined);
  await build({
    entryPoints: [join(ROOT, `test/jobs/${suite === "sagas" ? "law" : suite}.test.ts`)],
    outfile,
    bundle: true,
    platform: "node",
    format: "esm",
    target: "node20",
    packages: "external",
    logLevel: "error",
    plugins: [{ name: "patches", setup: (bundler) => bundler.onLoad({ filter: /jobs/ }, load as never) }],
  });
  const law = { law: "replay", sagas: "undo" }[suite];
  const args = law ? [`--law=${law}`, "--handlers=1000", "--exhaustive-every=20"] : [];
  const env = { ...process.env, NO_COLOR: "1", VIEWSTAMP_RULE: title };
  const child = spawn(process.execPath, [outfile, ...args], { env, stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  for await (const text of child.stdout.setEncoding("utf8")) {
    output += text;
    // A mutant's worker may go on spinning after the summary.
    if (output.includes("Duration:")) child.kill("SIGKILL");
  }
  return output;
}

for (const { name, suite, patches, title } of MUTANTS)
  test(`a test fails if ${name}`, async () => assert.match(await outputOf(suite, patches, title), "FAIL"));

test("the real code passes the same tests", async () => {
  for (const suite of new Set(MUTANTS.map(({ suite }) => suite))) {
    const output = await outputOf(suite, []);
    assert.match(output, /Total: +(\d+)\s+Passed: +\1\s/, output);
  }
});

test.run();
