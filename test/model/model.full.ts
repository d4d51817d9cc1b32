// Checks the Promela models with Spin, which needs a C compiler. An argument selects runs by title, and prints the
// steps of their counterexamples: npm run model -- LEAD_AFTER_RESTART

import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { EXHAUSTIVE, PROPERTY, type Run, VARIANTS, WITNESSES } from "./runs.ts";

const selection = process.argv[2];
const MEMORY_MIB = 8192;
const LIMIT_MS = 600_000;

/** Returns the verifier's report. Optimising takes longer than a search that ends at a counterexample. */
function search({ model, defines }: Run, optimisation: "-O0" | "-O1"): string {
  const cwd = mkdtempSync(join(tmpdir(), "viewstamp-model-"));
  const execute = (program: string, ...args: string[]) => {
    const { error, status, stdout, stderr } = spawnSync(program, args, { cwd, encoding: "utf8", timeout: LIMIT_MS });
    if (error) throw new Error(`${error.message}; the model needs Spin and a C compiler (apt-get install spin gcc)`);
    assert.is(status, 0, `${program} failed: ${stdout}${stderr}`);
    return stdout;
  };
  try {
    cpSync(fileURLToPath(new URL(".", import.meta.url)), cwd, { recursive: true });
    execute("spin", "-a", "-o2", ...defines.split(" ").map((define) => `-D${define}`), `${model}.pml`);
    execute("cc", optimisation, "-w", "-DSAFETY", "-DNOREDUCE", `-DMEMLIM=${MEMORY_MIB}`, "-o", "pan", "pan.c");
    // -E: a run may end anywhere once its bounds are used up.
    const report = execute("./pan", "-E", "-n");
    if (selection !== undefined && violationIn(report) !== undefined)
      spawnSync("./pan", ["-r"], { cwd, stdio: "inherit" });
    return report;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

function violationIn(report: string): string | undefined {
  return /assertion violated (\S+)/.exec(report)?.[1];
}

function define(claim: string, run: Run, body: (title: string) => void): void {
  const title = `${claim}: ${run.model} ${run.defines}`;
  if (title.includes(selection ?? "")) test(title, () => body(title));
}

for (const run of EXHAUSTIVE) {
  define("holds", run, (title) => {
    const report = search(run, "-O1");
    assert.match(report, "errors: 0", report);
    // Spin reports no error either when it gives up.
    assert.not.match(report, /not completed|depth too small|MEMLIM|out of memory/, report);
    const states = /(\S+) states, stored/.exec(report)?.[1];
    const mebibytes = /(\d+)\.\d+\s+total actual memory/.exec(report)?.[1];
    console.log(`${title}: ${states} states, ${mebibytes} MiB`);
  });
}

for (const [rule, runs] of Object.entries(VARIANTS)) {
  for (const run of runs)
    define(`fails without rule ${rule}`, run, () => assert.is(violationIn(search(run, "-O0")), PROPERTY[run.model]));
}

for (const [what, run] of Object.entries(WITNESSES))
  define(`reaches ${what}`, run, () => assert.is(violationIn(search(run, "-O0")), "notReached"));

test.run();
