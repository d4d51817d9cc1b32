// Where a release has a file of today's source. Up to 0.15.0, the folders of `src` are siblings.
import { existsSync } from "node:fs";
import { join } from "node:path";

/** Rewrites the paths of today's source in `text` for the checkout in `folder`. */
export function inLayoutOf(folder: string, text: string): string {
  if (hasTodaysLayout(folder)) return text;
  return text.replaceAll(/src\/(kernel|services|hosting)\//g, "src/").replaceAll("gateway/assembly", "gateway/system");
}

export function hasTodaysLayout(folder: string): boolean {
  return existsSync(join(folder, "src/kernel"));
}
