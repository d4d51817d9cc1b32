// Needs its own process: the programs add listeners and print warnings that a process gives only once.
// The manual's programs print what their pages show. They run here in one process, on real nodes; programs.release.ts
// runs each as a process on the tarball. VIEWSTAMP_PAGE=workflows selects pages by their path.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { format } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readJson } from "../../scripts/entries.mjs";
import { freePorts } from "../harness/ports.ts";
import { within } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { allPrograms, programs } from "./pages.ts";
import { unclosed } from "./sample-entry.ts";
import { CHECK_WARNING, directoryOf, isShownBy, samplesIn } from "./samples.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-programs-"));
writeFileSync(join(folder, "package.json"), '{ "type": "module" }');

const { imports } = readJson("deno.json");

/** The package's own names lead to the sources, whichever conditions this process has. */
function resolve(name: string): string {
  if (name === "viewstamp") return import.meta.resolve("./sample-entry.ts");
  return import.meta.resolve(name.startsWith("viewstamp/") ? `../../${imports[name]}` : name);
}

function writeModules({ code, modules }): string {
  const own = mkdtempSync(join(folder, "modules-"));
  for (const [name, text] of Object.entries<string>({ ...modules, "sample.ts": code })) {
    mkdirSync(dirname(join(own, name)), { recursive: true });
    writeFileSync(join(own, name), text.replace(/(?<=from ")[^.].*(?=";)/g, resolve));
  }
  return pathToFileURL(join(own, "sample.ts")).href;
}

/** The ports on a page may be in use here. */
async function withFreePorts(code: string): Promise<string> {
  const port = /(?<=127\.0\.0\.1:)\d{4}\b/g;
  const printed = [...new Set(code.match(port))];
  const free = await freePorts(printed.length);
  return code.replace(port, (number) => `${free[printed.indexOf(number)]}`);
}

async function run(program) {
  const code = await withFreePorts(program.code);
  const directory = join(folder, directoryOf(program));
  mkdirSync(directory, { recursive: true });
  process.chdir(directory);
  const { log, warn, error } = console;
  const printed = { stdout: "", stderr: "" };
  const into =
    (stream) =>
    (...values) =>
      void (printed[stream] += `${format(...values)}\n`);
  Object.assign(console, { log: into("stdout"), warn: into("stderr"), error: into("stderr") });
  try {
    await within(() => `the program ends, after ${format(printed)}`, import(writeModules({ ...program, code })));
    return printed;
  } finally {
    await Promise.all([...unclosed].map((app) => app.close({ graceMs: 0 })));
    Object.assign(console, { log, warn, error });
    process.chdir(root);
  }
}

/** A simulation takes seconds, so only programs.release.ts runs it. */
function simulates({ code, modules }): boolean {
  const imported = code.match(/(?<=from "\.\/)[^"]+/g) ?? [];
  return code.includes("viewstamp/simulator") || imported.some((name) => simulates({ code: modules[name], modules }));
}

for (const program of programs.filter((one) => !simulates(one)))
  test(`${program.place} prints what its page shows`, async () => {
    const { stdout, stderr } = await run(program);
    if (!isShownBy(program.output, stdout)) assert.fixture(stdout, program.output, stderr);
    assert.not.match(stderr, CHECK_WARNING, stderr);
  });

test("a program that draws a warning is noticed", async () => {
  const program = allPrograms.find(({ code }) => code.includes("ctx.now + ms"));
  assert.match(
    (await run({ ...program, code: program.code.replace("version: 1,", "version: 1, checks: { clok: false },") }))
      .stderr,
    CHECK_WARNING,
  );
});

test("a changed, missing or extra line is noticed", () => {
  const output = "token … (1)\ndone\n";
  assert.ok(isShownBy(output, "token 7 (1)\ndone\n"));
  for (const printed of ["token 7 (2)\ndone\n", "token 7 (1)\n", "token 7 (1)\ndone\nmore\n", "token \n (1)\ndone\n"])
    assert.not(isShownBy(output, printed), printed);
});

test("an output that no program precedes is refused", () => {
  assert.throws(() => samplesIn("a.md", "```sh\nls\n```\n```output\na\n```\n"), /a.md:5/);
});

test.after(() => rmSync(folder, { recursive: true, force: true }));

test.run();
