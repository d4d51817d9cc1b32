// The pages that map the code say "`name` in `file.ts`". Each such file must declare that name.
import ts from "typescript";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { published, readFile, type Source, walk } from "./source.ts";

const LAB = "docs/internals/rsm-lab.md";
const PLACE = /((?:`#?\w+` and )*`#?\w+`) in `([\w./-]+\.ts)`/g;

function declares({ tree }: Source, name: string): boolean {
  let isFound = false;
  walk(tree, (node) => {
    if (ts.isFunctionLike(node) || ts.isPropertyAssignment(node)) isFound ||= node.name?.getText() === name;
  });
  return isFound;
}

/** A page may give only the end of a path. */
function misplaced(text: string): string[] {
  return [...text.matchAll(PLACE)].flatMap(([, names, end]) => {
    const files = published.filter(({ path }) => `/${path}`.endsWith(`/${end}`));
    const missing = names.match(/(?<=`)#?\w+(?=`)/g).filter((name) => !files.some((file) => declares(file, name)));
    return missing.map((name) => `${name} in ${end}`);
  });
}

for (const page of ["ARCHITECTURE.md", LAB])
  test(`every function that ${page} names is in its file`, () => {
    assert.equal(misplaced(readFile(page)), []);
  });

test("a missing function, a missing file and a function that the file only calls are reported", () => {
  const text = "`gone` and `step` in `rsm/core.ts`, `step` in `rsm/gone.ts`, `assert` in `rsm/core.ts`";
  assert.equal(misplaced(text), ["gone in rsm/core.ts", "step in rsm/gone.ts", "assert in rsm/core.ts"]);
});

test("each of the lab's names has a function and a file", () => {
  const rows = readFile(LAB).split("\n");
  const rsm = ["client_invoke", "invoke", "commit_change", "inviewchange", "insync", "recovery", "primary_failure"];
  for (const name of [...rsm, "revoker", "retryer", "releaser"])
    assert.ok(rows.find((row) => row.startsWith(`| \`${name}\` |`))?.match(PLACE), name);
});

test.run();
