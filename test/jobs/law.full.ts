// A longer run of the law, and the mutants of the journal. An argument selects mutants by name.
// --record stores the seeds that catch them, which later runs try before they search.
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { patchedFiles, ROOT } from "../simulation/mutants/patch.ts";
import { readSeeds, recordSeed } from "../simulation/mutants/seeds.ts";
import { JOURNAL_MUTANTS, UNDO_MUTANTS } from "./law/mutants.ts";

const { values, positionals } = parseArgs({ options: { record: { type: "boolean" } }, allowPositionals: true });
const ALL = [...JOURNAL_MUTANTS, ...UNDO_MUTANTS];
const MUTANTS = ALL.filter(({ name }) => name.match(positionals[0] ?? ""));
const SEEDS = new URL("law/seeds.json", import.meta.url);
/** The suites of generated handlers. */
const LAWS = { law: "replay", sagas: "undo" };
const folder = mkdtempSync(join(tmpdir(), "viewstamp-law-"));
symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"), "junction");
test.after(() => rmSync(folder, { recursive: true }));

/** A call turns what it throws into a rejection, which a race would hide from `BROKEN`. */
const SHOW_FAULTS = {
  file: "src/jobs/client/steps/job-calls.ts",
  find: "return Promise.reject(error);",
  replace: "if (error.code === undefined) console.log(String(error)); return Promise.reject(error);",
};

async function outputOf(suite: string, patches, title = "", seed?: number) {
  const texts = await patchedFiles([...patches, SHOW_FAULTS]);
  // A test may look for the name of its file in a stack.
  const outfile = join(folder, `${suite}.test.ts.mjs`);
  const load = ({ path }) => (texts.has(path) ? { contents: texts.get(path), loader: "ts" } : undefined);
  await build({
    entryPoints: [join(ROOT, `test/jobs/${suite === "sagas" ? "law" : suite}.test.ts`)],
    outfile,
    bundle: true,
    platform: "node",
    format: "esm",
    target: "node26",
    packages: "external",
    logLevel: "error",
    plugins: [{ name: "patches", setup: (bundler) => bundler.onLoad({ filter: /jobs/ }, load as never) }],
  });
  const handlers =
    seed === undefined ? ["--handlers=1000", "--exhaustive-every=20"] : ["--handlers=1", `--seed=${seed}`];
  const args = suite in LAWS ? [`--law=${LAWS[suite]}`, ...handlers] : [];
  const env = { ...process.env, NO_COLOR: "1", VIEWSTAMP_RULE: title };
  const child = spawn(process.execPath, [outfile, ...args], { env, stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  for await (const text of child.stdout.setEncoding("utf8")) {
    output += text;
    // A mutant's worker may go on spinning after the summary.
    if (output.includes("Duration:")) child.kill("SIGKILL");
  }
  assert.match(output, /Total: +[1-9]/, `the suite did not load, or ran no test to its end:\n${output}`);
  return output;
}

const violatingSeed = (output: string) => /FAIL.*\n\s*seed (\d+), /.exec(output)?.[1];
/** A patch that no longer fits its code fails every test, which proves nothing. */
const BROKEN = /\w is not (defined|a function|a constructor)|before initialization/;

async function checkCaught({ name, suite, patches, title }) {
  const known = readSeeds(SEEDS)[name];
  let output = await outputOf(suite, patches, title, known);
  if (suite in LAWS && known !== undefined && !violatingSeed(output)) output = await outputOf(suite, patches);
  assert.not.match(output, BROKEN, `the mutant is broken:\n${output}`);
  if (!(suite in LAWS)) {
    const isCaught = output.split("\n").some((line) => line.includes("FAIL") && line.includes(title));
    return assert.ok(isCaught, `no test with "${title}" in its title failed:\n${output}`);
  }
  const seed = Number(violatingSeed(output));
  assert.ok(seed, `no handler broke the law:\n${output}`);
  assert.not.match(await outputOf(suite, [], "", seed), "FAIL", `the real code fails seed ${seed} too`);
  if (values.record) recordSeed(SEEDS, ALL, name, seed);
}

for (const mutant of MUTANTS) test(`a test fails if ${mutant.name}`, () => checkCaught(mutant));

test("a mutant that does not load, or uses a name that is gone, is an error", async () => {
  const {
    patches: [patch],
    ...mutant
  } = ALL[0];
  const errorOf = (change) => checkCaught({ ...mutant, patches: [{ ...patch, ...change }] }).catch(String);
  assert.match(await errorOf({ replace: "gone" }), "the mutant is broken");
  const exits = { file: "test/jobs/law.test.ts", find: "test.run();", replace: 'console.log("FAIL");' };
  assert.match(await errorOf(exits), "did not load");
});

test("the real code passes the same tests", async () => {
  for (const suite of new Set(MUTANTS.map(({ suite }) => suite))) {
    const output = await outputOf(suite, []);
    assert.match(output, /Total: +(\d+)\s+Passed: +\1\s/, output);
  }
});

test.run();
