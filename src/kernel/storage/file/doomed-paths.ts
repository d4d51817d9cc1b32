/**
 * Refuses to create a data directory where the next build or deploy would delete it. One such place is the output
 * folder of Next.js. Another is a path with an unexpanded `~` or variable, which would end up inside the program's own
 * folder.
 * @module
 */
import { readdirSync } from "node:fs";
import { resolve } from "node:path";
import { invalidOption } from "../../protocol/option-checks.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";

/** Likely mistakes in a path. A path is still accepted if the matched prefix is a directory that is not empty. */
const MISTAKES: readonly (readonly [pattern: RegExp, cause: string])[] = [
  [/^(.*[\\/])?~([\\/].*)?$|^~.*|^.*[\\/]~[^\\/]*/s, '"~" is not expanded'],
  [/^.*\$[{(].*|^.*(\$[a-z_]|%[a-z_]\w{2,}%)[^\\/]*/is, "variables are not expanded"],
  [/^(.*[\\/])?\s[^\\/]*|^.*\s$/s, "outer spaces are not removed"],
];

/** @throws {ViewstampError} `InvalidOptions` */
export function refuseDoomedPath(path: string, label: string = "data"): void {
  for (const [pattern, cause] of MISTAKES) {
    const directory = pattern.exec(path)?.[0];
    if (directory !== undefined && isNew(directory))
      throw invalidOption("data", `${label} is read as "${path}", because ${cause}: write the path out`);
  }
  // The standalone server of Next.js runs inside `.next`, so a relative path ends up there unnoticed.
  const absolute = resolve(path);
  if (/[\\/]\.next(?:[\\/]|$)/.test(absolute) && isNew(absolute))
    throw invalidOption(
      "data",
      `${label} leads to ${absolute}, and the next build of Next.js deletes .next: give an absolute path outside it`,
    );
}

function isNew(directory: string): boolean {
  return !unlessThrown(() => readdirSync(directory))?.length;
}
