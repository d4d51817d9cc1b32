// Every relative link in the documentation leads to a file that exists, and to a heading that it has.
import { existsSync } from "node:fs";
import { join, posix } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../runtimes.ts";
import { markdownPages } from "./pages.ts";
import { readFile } from "./source.ts";

function withoutCode(text: string): string {
  return text.replaceAll(/^```.*?^```$/gms, "");
}

function linksIn(page: string, text: string) {
  const prose = withoutCode(text).replaceAll(/`[^`\n]*`/g, "code");
  return [...prose.matchAll(/\]\((?!https?:)([^)#]*)(?:#([^)]*))?\)/g)].map(([, path, anchor]) => ({
    file: path ? posix.join(posix.dirname(page), path) : page,
    anchor,
  }));
}

function anchorsOf(text: string): string[] {
  const headings = withoutCode(text).match(/(?<=^#+ ).*/gm) ?? [];
  return headings.map((heading) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\w\- ]/g, "")
      .replaceAll(" ", "-"),
  );
}

function brokenLinks(page: string, text: string): string[] {
  return linksIn(page, text)
    .filter(
      ({ file, anchor }) => !existsSync(join(root, file)) || (anchor && !anchorsOf(readFile(file)).includes(anchor)),
    )
    .map(({ file, anchor }) => `${page}: ${file}${anchor ? `#${anchor}` : ""}`);
}

test("every link resolves", () => {
  assert.equal(
    markdownPages.flatMap((page) => brokenLinks(page, readFile(page))),
    [],
  );
});

test("a missing file and a missing heading are found", () => {
  const text = "[a](glossary.md#glossary) [b](gone.md) [c](glossary.md#gone) `[d](code.md)` [e](https://example.com)";
  assert.equal(brokenLinks("docs/a.md", text), ["docs/a.md: docs/gone.md", "docs/a.md: docs/glossary.md#gone"]);
});

test("the index lists every page of the manual", () => {
  const listed = ["docs/README.md", ...linksIn("docs/README.md", readFile("docs/README.md")).map(({ file }) => file)];
  assert.equal(
    markdownPages.filter((page) => page.startsWith("docs/") && !listed.includes(page)),
    [],
  );
});

test.run();
