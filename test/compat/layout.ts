// Where a release has a file of today's source.
import { existsSync } from "node:fs";
import { join } from "node:path";

/** Rewrites the paths of today's source in `text` for the checkout in `folder`. */
export function inLayoutOf(folder: string, text: string): string {
  if (existsSync(join(folder, "src/services/assembly"))) return text;
  return text.replaceAll("machine/definitions/", "machine/").replaceAll("assembly/machines", "gateway/assembly");
}
