/**
 * What a mutant is: a bug that a tired programmer could plant, as a change of the sources.
 * @module
 */

import type { CampaignOverrides } from "../plan.ts";
import { allRules } from "../rules/all.ts";
import type { Patch } from "./patch.ts";

/** The numbers of the rules in docs/internals/invariants.md. */
export const RULE_NUMBERS: readonly number[] = allRules().map(({ number }) => number);

export interface Mutant {
  /** A phrase that says what is wrong in the mutated code. */
  readonly name: string;
  /** The rules of docs/internals/invariants.md, any of which is expected to catch it. */
  readonly rules: readonly number[];
  readonly patches: readonly Patch[];
  /** Only where the usual draw would take too long, with the reason in `why`. */
  readonly overrides?: CampaignOverrides;
  /** How it comes to harm, where that is not plain. */
  readonly why?: string;
}
