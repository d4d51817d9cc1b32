/** Prints the trace hash of a few seeds, one per line. With `--fast` they run as in a campaign's workers. */

import { campaign } from "./campaign.ts";
import { fastParts } from "./fast-parts.ts";
import { realParts } from "./parts.ts";
import { campaignPlan } from "./plan.ts";

const parts = process.argv.includes("--fast") ? fastParts : realParts;

const SEEDS = 10;
const SEEDS_WITH_BACKUPS = 2;
const candidates = Array.from({ length: 100 }, (_, index) => index + 1);
const withBackups = candidates.filter((seed) => campaignPlan(seed).copies > 0).slice(0, SEEDS_WITH_BACKUPS);

for (const firstSeed of [...new Set([...withBackups, ...candidates])].slice(0, SEEDS)) {
  await campaign({ firstSeed, seeds: 1 }, parts, ({ seed, hash, steps }) => {
    process.stdout.write(`${seed} ${hash} ${steps}\n`);
  });
}
