/**
 * Mutants of what a cluster does when free quota is short.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const STARTING = "src/jobs/machine/workers/starting.ts";
const TICKS = "src/rsm/primary/quota-ticks.ts";

function mutant(name: string, file: string, find: string, replace: string, rules = [39]): Mutant {
  const why = "Few runs of the default mix have a quota.";
  return { name: `quota: ${name}`, rules, patches: [{ file, find, replace }], overrides: { work: "quota" }, why };
}

export const QUOTA_MUTANTS: readonly Mutant[] = [
  mutant("the primary logs no shortage", TICKS, "this.#takeShortage(usage) ?? ", ""),
  mutant("finished jobs keep their memory", TICKS, " ?? this.#takeDrop(usage)", ""),
  mutant("fresh jobs are not held back", STARTING, " || holdsBackFreshJobs(tables, queue)", ""),
  mutant("begun jobs are held back too", STARTING, "const begun = tables.shortage &&", "const begun = undefined &&"),
  mutant(
    "the steps of begun jobs are refused at the quota",
    "src/quota/admission.ts",
    "const isShort =",
    "const isShort = false &&",
  ),
  mutant(
    "no job fails past the reserve",
    "src/jobs/machine/quota/thresholds.ts",
    "newBytes + begunBytes < shortage.maxBegunBytes",
    "true",
  ),
];
