import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../runtimes.ts";
import { type Sample, samplesIn } from "./samples.ts";

function under(folder: string): string[] {
  return readdirSync(join(root, folder), { withFileTypes: true })
    .filter(({ name }) => name !== "node_modules" && name !== "dist")
    .flatMap((entry) => [`${folder}/${entry.name}`, ...(entry.isDirectory() ? under(`${folder}/${entry.name}`) : [])]);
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

/** The samples whose page shows their output. */
export const allPrograms: readonly Sample[] = markdownPages
  .flatMap((page) => samplesIn(page, readFileSync(join(root, page), "utf8")))
  .filter(({ output }) => output !== undefined);

export const programs = allPrograms.filter(({ place }) => new RegExp(process.env.VIEWSTAMP_PAGE ?? "").test(place));
