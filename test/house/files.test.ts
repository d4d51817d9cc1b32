// Loose ends, suites that never run, and assertions that cannot fail.

import ts from "typescript";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { lineOf, readSources, type Source, source, walk } from "./source.ts";

const everything = readSources("mod.ts", "src", "transports", "examples", "test");

const ends = suite("loose ends");
const marks = ["TO" + "DO", "FIX" + "ME", "X" + "XX", "HA" + "CK"];

/** A mark must say why it stays, as in `MARK(reason)`. */
function looseEnds({ path, text }: Source): string[] {
  const mark = new RegExp(`\\b(${marks.join("|")})\\b(?!\\([^)]{10,}\\))`);
  return text.split("\n").flatMap((line, index) => (mark.test(line) ? [`${path}:${index + 1}: ${line.trim()}`] : []));
}

ends("say why they are left", () => {
  assert.equal(everything.flatMap(looseEnds), []);
});

ends("are reported", () => {
  assert.is(looseEnds(source("src/a.ts", `// ${marks[0]}: later`)).length, 1);
  assert.is(looseEnds(source("src/a.ts", `// ${marks[1]}()`)).length, 1);
  assert.is(looseEnds(source("src/a.ts", `// ${marks[0]}(waits for a newer Node everywhere)`)).length, 0);
});

ends.run();

const suites = suite("test files");

/** Suites made without being run would pass unnoticed: uvu exits 0 for them. */
function forgottenRuns({ path, tree }: Source): string[] {
  let made = 0;
  let run = 0;
  walk(tree, (node) => {
    if (ts.isImportSpecifier(node) && node.name.text === "test" && importsUvu(node)) made++;
    if (!ts.isCallExpression(node)) return;
    if (ts.isIdentifier(node.expression) && node.expression.text === "suite") made++;
    if (ts.isPropertyAccessExpression(node.expression) && node.expression.name.text === "run") run++;
  });
  return run < made ? [`${path}: ${made} suites, ${run} run()`] : [];
}

function importsUvu(node: ts.ImportSpecifier): boolean {
  return (node.parent.parent.parent.moduleSpecifier as ts.StringLiteral).text === "uvu";
}

function narrowed({ path, text }: Source): string[] {
  return /^\s*[\w.]+\.only\(/m.test(text) ? [`${path}: .only leaves the other tests out`] : [];
}

const suiteFiles = everything.filter(({ path }) => /\.(test|release|full)\.ts$/.test(path));

suites("run every suite they make, and every test in it", () => {
  assert.equal(suiteFiles.flatMap(forgottenRuns), []);
  assert.equal(suiteFiles.flatMap(narrowed), []);
});

suites("that forget it are reported", () => {
  const made = 'import { suite } from "uvu";\nconst a = suite("a");\na("b", () => {});\n';
  assert.is(forgottenRuns(source("test/a.test.ts", made)).length, 1);
  assert.is(forgottenRuns(source("test/a.test.ts", `${made}a.run();`)).length, 0);
  assert.is(forgottenRuns(source("test/a.test.ts", 'import { test } from "uvu";\ntest("b", () => {});')).length, 1);
  assert.is(narrowed(source("test/a.test.ts", `a${".only"}("b", () => {});`)).length, 1);
});

/**
 * uvu reads a string after the function as the failure message, so any error passes. It calls a class as a predicate,
 * and `Error(...)` returns a truthy object.
 */
function ignoredMatchers(file: Source): string[] {
  const found: string[] = [];
  walk(file.tree, (node) => {
    if (!ts.isCallExpression(node) || node.expression.getText() !== "assert.throws") return;
    const matcher = node.arguments[1];
    if (matcher === undefined) return;
    const isText = ts.isStringLiteralLike(matcher) || ts.isTemplateExpression(matcher);
    const isClass = ts.isIdentifier(matcher) && /^[A-Z][a-z]/.test(matcher.text);
    if (isText || isClass)
      found.push(`${lineOf(file, node)}: uvu ignores ${matcher.getText()}; use a RegExp or a function`);
  });
  return found;
}

suites("give assert.throws no matcher that uvu ignores", () => {
  assert.equal(everything.flatMap(ignoredMatchers), []);
});

suites("with an ignored matcher are reported", () => {
  const found = (matcher: string) => ignoredMatchers(source("test/a.test.ts", `assert.throws(f, ${matcher});`)).length;
  assert.equal(['"text"', "`text ${n}`", "TypeError"].map(found), [1, 1, 1]);
  assert.equal(["/text/", "(error) => error instanceof TypeError", "isRefusal", "BAD_NAME"].map(found), [0, 0, 0, 0]);
});

/** A test would end, and pass, before its property has run. */
function droppedProperties(file: Source): string[] {
  const found: string[] = [];
  walk(file.tree, (node) => {
    if (!ts.isExpressionStatement(node) || !ts.isCallExpression(node.expression)) return;
    if (node.expression.expression.getText() === "fc.assert") found.push(`${lineOf(file, node)}: await fc.assert`);
  });
  return found;
}

suites("await their properties", () => {
  assert.equal(everything.flatMap(droppedProperties), []);
  const found = (text: string) => droppedProperties(source("test/a.test.ts", text)).length;
  assert.equal(
    ["fc.assert(law);", "await fc.assert(law);", "test(title, () => fc.assert(law));"].map(found),
    [1, 0, 0],
  );
});

suites.run();
