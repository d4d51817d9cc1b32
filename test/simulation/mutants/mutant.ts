/**
 * A mutant is a plausible bug, written as patches of the sources.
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
  /** Only for a mutant that the default mix exposes too rarely. `why` must give the reason. */
  readonly overrides?: CampaignOverrides;
  /** How the bug does harm, if that is not obvious. */
  readonly why?: string;
}
