/**
 * A mutant is a plausible bug, written as patches of the sources.
 * @module
 */

import type { CampaignOverrides } from "../plan.ts";
import type { Patch } from "./patch.ts";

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
