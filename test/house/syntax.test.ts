// JSR's npm compatibility only strips types, so browsers must parse what is left. The CLI is exempt, because JSR does
// not export it.

import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { libraryEntries } from "../../scripts/entries.mjs";
import { root } from "../runtimes.ts";

const TARGET = "es2024";

/** The lines that esbuild has to rewrite for the target. */
async function tooNew(contents) {
  const options = {
    stdin: { contents, resolveDir: root },
    bundle: true,
    packages: "external",
    format: "esm",
    write: false,
  };
  const linesFor = async (target) => (await build({ ...options, target })).outputFiles[0].text.split("\n");
  const lowered = new Set(await linesFor(TARGET));
  return (await linesFor("esnext")).filter((line) => !lowered.has(line));
}

test("the exported sources need no syntax newer than ES2024", async () => {
  const entries = Object.values(libraryEntries()).map((path, index) => `export * as e${index} from "${path}";`);
  assert.equal((await tooNew(entries.join("\n"))).slice(0, 10), []);
});

test("newer syntax is found", async () => {
  for (const text of ["await using a = b();", "using a = b();", "export class A { accessor b; }"])
    assert.not.equal(await tooNew(text), [], text);
});

test.run();
