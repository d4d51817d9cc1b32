// The seed that last caught each mutant. It is only tried first, so a stale one costs a search and changes no verdict.
import { readFileSync, writeFileSync } from "node:fs";

export function readSeeds(file: URL): Record<string, number> {
  return JSON.parse(readFileSync(file, "utf8"));
}

/**
 * Writes at once, so that an interrupted search keeps its finds. Drops the seeds of mutants that are not in `table`.
 */
export function recordSeed(file: URL, table: readonly { name: string }[], name: string, seed: number): void {
  const seeds = { ...readSeeds(file), [name]: seed };
  writeFileSync(file, `${JSON.stringify(seeds, table.map((mutant) => mutant.name).sort(), 2)}\n`);
}
