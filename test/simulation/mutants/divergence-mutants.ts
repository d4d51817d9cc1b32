/**
 * Mutants of the check and the repair of a replica that computes other results.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const overrides = { faults: ["other results", "other results in a replay"] };
const why = "The default mix rarely has a difference at the moment that matters.";

export const DIVERGENCE_MUTANTS: readonly Mutant[] = [
  {
    name: "a primary whose replay differs activates its view and replies",
    rules: [18],
    patches: [
      {
        file: "src/rsm/primary/leadership.ts",
        find: "    if (results.differs) return false;\n",
        replace: "",
      },
    ],
    overrides,
    why,
  },
  {
    name: "a snapshot is taken of a state that differs",
    rules: [18],
    patches: [{ file: "src/rsm/results/row-check.ts", find: "this.#node.results.maySave && ", replace: "" }],
    overrides,
    why,
  },
  {
    name: "a replica that differs never asks for a snapshot",
    rules: [15],
    patches: [
      {
        file: "src/rsm/backup/following.ts",
        find: "this.#receiver.isRepairDue(now) ? state.appliedSeqno : undefined",
        replace: "undefined",
      },
    ],
    overrides,
    why,
  },
];
