// Writes the table of routes in docs/reference/http-api.md from the OpenAPI document.
//
//   node -C viewstamp-source scripts/http-routes.ts
import { readFileSync, writeFileSync } from "node:fs";
import { openApi } from "../src/hosting/http/api/openapi.ts";

export const PAGE: URL = new URL("../docs/reference/http-api.md", import.meta.url);

const HEAD = "| Route | Purpose |\n| --- | --- |\n";

/** The page, with the current routes as the rows of its table. */
export function withRoutes(page: string): string {
  const [before, after] = page.split(HEAD);
  if (after === undefined) throw new Error("the page has no table of routes");
  const paths = openApi()["paths"] as Record<string, Record<string, { summary: string }>>;
  const rows = Object.entries(paths).flatMap(([path, item]) =>
    Object.entries(item)
      .filter(([field]) => field !== "parameters")
      .map(([method, { summary }]) => `| \`${method.toUpperCase()} ${path}\` | ${summary} |\n`),
  );
  return before + HEAD + rows.join("") + after.replace(/^(\|.*\n)*/, "");
}

if (import.meta.main) writeFileSync(PAGE, withRoutes(readFileSync(PAGE, "utf8")));
