// Where a release has a file of today's source.
import { existsSync } from "node:fs";
import { join } from "node:path";

/** Rewrites the paths of today's source in `text` for the checkout in `folder`. */
export function inLayoutOf(folder: string, text: string): string {
  if (existsSync(join(folder, "src/services/assembly"))) return text;
  const flat = text.replaceAll("machine/definitions/", "machine/").replaceAll("assembly/machines", "gateway/assembly");
  if (hasKernel(folder)) return flat;
  return flat.replaceAll(/src\/(kernel|services|hosting)\//g, "src/").replaceAll("gateway/assembly", "gateway/system");
}

/** Up to 0.15.0, the folders of `src` are siblings. */
export function hasKernel(folder: string): boolean {
  return existsSync(join(folder, "src/kernel"));
}
