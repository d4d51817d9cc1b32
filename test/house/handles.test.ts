// The handles' pages in docs/reference are generated from the doc comments.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { REFERENCE } from "../../scripts/reference.ts";
import { ORIGIN } from "../../scripts/reference-pages.ts";
import { markdownPages } from "./pages.ts";
import { readFile } from "./source.ts";

test("each handle's page is current", () => {
  for (const [page, text] of REFERENCE) assert.fixture(readFile(page), text, `${page} is stale; run npm run reference`);
});

test("only the generated pages say that they are generated", () => {
  assert.equal(
    markdownPages.filter((page) => readFile(page).includes(ORIGIN)),
    [...REFERENCE.keys()].sort(),
  );
});

// The generator reads only a part of the sources, and the compiler prints a type that it cannot find as `any`.
test("no signature has lost a type", () => {
  const lost = [...REFERENCE.values()].flatMap((text) => text.match(/.*(: |Promise<|=> )any\b(?! [a-z]).*/g) ?? []);
  assert.equal(lost, []);
});

test.run();
