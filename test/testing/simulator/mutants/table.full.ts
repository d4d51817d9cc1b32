// The mutants fit the code as it is.
import { readFileSync } from "node:fs";
import { transform } from "esbuild";
import ts from "typescript";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { locate, patchedFiles, ROOT } from "./patch.ts";
import { MUTANTS } from "./table.ts";

/** TypeScript's codes for an unknown name, property or export, and for a wrong number of arguments. */
const UNKNOWN_NAME = [2304, 2305, 2339, 2551, 2552, 2554, 2662, 2663, 2724, 18004, 18013];

test("a patch matches whole tokens once, whatever the white space, comments and trailing commas", () => {
  const text = "total = sum(\n  total, // sum(total, by)\n  by,\n);\nreturn total;";
  const matched = (find: string) => locate(text, { file: "counter.ts", find, replace: "" });
  assert.equal(matched("sum(total, by)"), { start: text.indexOf("sum"), end: text.indexOf(";") });
  assert.throws(() => matched("total"), /matches 3 times/);
  assert.throws(() => matched("um(total, by)"), /matches 0 times/);
});

test("every patch fits its file exactly once, changes it, and leaves a program", async () => {
  const misfits: string[] = [];
  for (const { name, patches } of MUTANTS) {
    try {
      const texts = await patchedFiles(patches);
      for (const text of texts.values()) await transform(text, { loader: "ts", logLevel: "silent" });
      if (patches.length === 0 || patches.some(({ find, replace }) => find === replace)) throw new Error("no change");
    } catch (error) {
      misfits.push(`${name}: ${String(error)}`);
    }
  }
  assert.equal(misfits, []);
});

test("no two mutants have one name", () => {
  assert.is(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length);
});

test("each rule of the protocol, the storage and the locks has a mutant", () => {
  const covered = new Set(MUTANTS.flatMap(({ rules }) => rules));
  for (let rule = 1; rule <= 15; rule++) assert.ok(covered.has(rule), `rule ${rule}`);
});

test("a mutant that departs from the default mix says why", () => {
  for (const { name, overrides, why } of MUTANTS) assert.ok(overrides === undefined || why !== undefined, name);
});

// A patch that uses a name which the code no longer has would throw at run time, and that would count as a catch.
test("every mutant uses only names that exist", async () => {
  const { config } = ts.readConfigFile(`${ROOT}tsconfig.json`, ts.sys.readFile);
  const { options } = ts.parseJsonConfigFileContent(config, ts.sys, ROOT);
  const roots = [...new Set(MUTANTS.flatMap(({ patches }) => patches.map(({ file }) => ROOT + file)))];
  const host = ts.createCompilerHost(options);
  const parsed = new Map<string, ts.SourceFile>();
  const parse = (path: string, text: string) => ts.createSourceFile(path, text, ts.ScriptTarget.Latest);
  const unknown: string[] = [];
  let oldProgram: ts.Program | undefined;
  for (const { name, patches } of MUTANTS) {
    const patched = await patchedFiles(patches);
    const getSourceFile = (path: string) => {
      if (patched.has(path)) return parse(path, patched.get(path)!);
      if (!parsed.has(path)) parsed.set(path, parse(path, readFileSync(path, "utf8")));
      return parsed.get(path);
    };
    const program = ts.createProgram(roots, options, { ...host, getSourceFile }, oldProgram);
    oldProgram = program;
    for (const path of patched.keys()) {
      for (const { code, messageText } of program.getSemanticDiagnostics(program.getSourceFile(path))) {
        const text = ts.flattenDiagnosticMessageText(messageText, " ");
        // A mutant may make a branch unreachable, where every value has the type `never`.
        if (UNKNOWN_NAME.includes(code) && !text.includes("'never'")) unknown.push(`${name}: ${text}`);
      }
    }
  }
  assert.is(unknown.join("\n"), "");
});

test.run();
