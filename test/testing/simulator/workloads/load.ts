/**
 * One workload of a campaign. All of them run side by side on the same clients.
 * @module
 */

import type { AskState, ClientProcess, Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { CampaignPlan } from "../plan.ts";
import type { Inside } from "../rules/client-beliefs.ts";
import type { JobModel } from "../rules/jobs.ts";
import type { LockWitness } from "../rules/lock-witness.ts";

/** Longer than any run. */
export const NEVER_MS = 3_600_000;

export type Question = readonly [machine: string, query: string, input: unknown];

export interface LoadContext {
  readonly plan: CampaignPlan;
  /** The workload's own stream, from which it generates its plan. */
  readonly random: Random;
  /** True time, in milliseconds. */
  readonly now: () => number;
  readonly violated: Violated;
  readonly witness: LockWitness;
  readonly jobModel: JobModel;
}

/** Returns `undefined` if the workload takes no part in this run. */
export type LoadFactory = (context: LoadContext) => Load | undefined;

export interface Load {
  /** Called each time a client process starts. The run waits for the promises, unless that process dies. */
  begin(client: ClientProcess): readonly Promise<void>[];
  /** How many calls or rounds have not begun. The run waits until it is 0. */
  readonly left?: number;
  readonly answered?: number;
  /** Extra time that the workload needs to finish after the faults end. */
  readonly extraMs?: number;
  /** Queries that must have the same results in a cluster that was restored from a backup. */
  readonly questions?: readonly Question[];
  died?(client: number): void;
  /** The tokens under which this workload's clients believe that they hold the lock. */
  believed?(name: string, inside: Inside): readonly bigint[];
  /** Final checks. `ask` queries the state after every committed entry. */
  judge?(ask: AskState): void;
}
