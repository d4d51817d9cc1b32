// Asks the built site's own index for the words that readers know from other products.
import { readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

const FIRST_HITS = 3;
const PAGES = {
  workflow: "workflows",
  "durable execution": "workflows",
  saga: "workflows",
  "dead letter": "jobs",
  "graceful shutdown": "application",
  "grace period": "application",
  drain: "application",
  failover: "concepts",
  handover: "concepts",
  idempotency: "jobs",
  transaction: "kv",
};

/** For the browser and for the check. VitePress sends a function as its text, so it can use no other name. */
export const searchOptions = {
  fuzzy: 0.2,
  // With two edits, "handover" would match "handler".
  maxFuzzy: 1,
  prefix: true,
  boost: { title: 4, text: 2, titles: 1 },
  // A guide answers more questions than a type or a page of the internals that has the same word.
  boostDocument: (id) =>
    id.includes("/docs/guides/")
      ? 1.5
      : /\/docs\/(?!internals|reference\/(client|table|locks|kv|jobs?)\.)/.test(id)
        ? 1
        : 0.2,
};

/** A message for each search that does not have its page among the first hits. */
export async function missedSearches(folder, pages = PAGES) {
  const MiniSearch = createRequire(import.meta.resolve("vitepress"))("minisearch");
  const chunks = join(folder, "assets/chunks");
  const file = readdirSync(chunks).find((name) => name.startsWith("@localSearchIndex"));
  const { default: json } = await import(pathToFileURL(join(chunks, file)));
  const index = MiniSearch.loadJSON(json, { fields: Object.keys(searchOptions.boost), searchOptions });
  return Object.entries(pages).flatMap(([words, page]) => {
    const hits = index
      .search(words)
      .slice(0, FIRST_HITS)
      .map(({ id }) => id);
    const isFound = hits.some((id) => id.includes(`/${page}.html`));
    return isFound ? [] : `a search for "${words}" misses ${page}.md, and finds: ${hits.join(", ")}`;
  });
}
