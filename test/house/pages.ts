import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../runtimes.ts";

function under(folder: string): string[] {
  return readdirSync(join(root, folder), { recursive: true, encoding: "utf8" }).map(
    (name) => `${folder}/${name.replaceAll("\\", "/")}`,
  );
}

/** Every Markdown file of the project, relative to the root of the checkout. */
export const markdownPages: readonly string[] = [...readdirSync(root), ...under("docs"), ...under("examples")]
  .filter((path) => path.endsWith(".md"))
  .sort();

/** The files and folders that a page may name. */
export const sourcePaths: readonly string[] = [
  "mod.ts",
  ...["src", "transports", "test", "scripts", "examples"].flatMap(under),
];
