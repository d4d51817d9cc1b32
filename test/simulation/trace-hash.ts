/**
 * Prints the hash of everything that happens in a few seeds, faults included: a line for each. With `--fast` they run as in
 * the workers of a campaign.
 */
import { campaign } from "./campaign.ts";
import { fastParts } from "./fast-parts.ts";
import { realParts } from "./parts.ts";

const parts = process.argv.includes("--fast") ? fastParts : realParts;

const ranges = [
  // Among these are some with copies of the state, and new clusters made of them.
  { firstSeed: 8, seeds: 6 },
  // In these the promise chains of one event are longer on one runtime than on another.
  { firstSeed: 2033, seeds: 4 },
];

for (const range of ranges) {
  await campaign(range, parts, ({ seed, hash, steps }) => {
    process.stdout.write(`${seed} ${hash} ${steps}\n`);
  });
}
