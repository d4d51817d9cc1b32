// The manual is short, and describes the current release.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ORIGIN } from "../../scripts/reference-pages.ts";
import { RELEASE_NAMES } from "../compat/release.ts";
import { markdownPages } from "./pages.ts";
import { readFile } from "./source.ts";

const { version, engines } = JSON.parse(readFile("package.json"));
const oldReleases = new Set<string>(RELEASE_NAMES.filter((name) => name !== version));
const requiredNode = Number(engines.node.match(/\d+/)[0]);
const docs = markdownPages.filter((page) => page.startsWith("docs/"));

function oldReleasesIn(line: string): string[] {
  const numbers = line.match(/\d+(\.\d+)+/g) ?? [];
  const nodes = [...line.matchAll(/\b(?:Node(?:\.js)? v?|node:)(\d\d)\b/g)];
  return [
    ...numbers.filter((number) => oldReleases.has(number)),
    ...nodes.filter(([, major]) => Number(major) < requiredNode).map(([name]) => name),
  ];
}

function isAllowed(page: string, section: string, release: string): boolean {
  if (page === "docs/operations/upgrading.md") return section === "## Opening old data";
  return page === "docs/internals/contributing.md" && release === [...oldReleases].at(-1);
}

function misplacedReleases(page: string, text: string): string[] {
  let section = "";
  return text.split("\n").flatMap((line, index) => {
    if (line.startsWith("## ")) section = line;
    return oldReleasesIn(line)
      .filter((release) => !isAllowed(page, section, release))
      .map((release) => `${page}:${index + 1}: ${release}`);
  });
}

/** Counts as `wc -w` does, with samples and tables. */
function wordsIn(pages: readonly string[]): number {
  return pages.flatMap((page) => readFile(page).match(/\S+/g) ?? []).length;
}

test("old releases are named only in the changelog and in the section on old data", () => {
  const pages = markdownPages.filter((page) => page !== "CHANGELOG.md");
  assert.equal(
    pages.flatMap((page) => misplacedReleases(page, readFile(page))),
    [],
  );
});

test("an old release is found, and an address or a current release is not", () => {
  assert.equal(oldReleasesIn("Since 0.9.0. Use Node 22, or node:24-slim."), ["0.9.0", "Node 22", "node:24"]);
  assert.equal(oldReleasesIn(`10.0.1.0, 0.5 s, ${version}, Node ${requiredNode}, Node 2`), []);
  const page = "docs/operations/upgrading.md";
  assert.equal(misplacedReleases(page, "## Opening old data\n0.1.0\n## Other\n0.2.0"), [`${page}:4: 0.2.0`]);
});

test("the README has at most 1,000 words", () => {
  const words = wordsIn(["README.md"]);
  assert.ok(words <= 1000, `it has ${words}`);
});

test("the written pages under docs have at most 94,924 words", () => {
  const words = wordsIn(docs.filter((page) => !readFile(page).includes(ORIGIN)));
  assert.ok(words <= 94_924, `they have ${words}`);
});

test.run();
