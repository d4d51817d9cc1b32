/**
 * What the error that ends a run means for the job's journal.
 * @module
 */
import type { AttemptOutcome } from "../../machine/calls.ts";
import type { AttemptControl } from "../attempt-control.ts";
import { chainOf, isPermanent, RetryAfter } from "../failures.ts";
import { neverUsed, onlyReplayed, postponedAgain } from "./misuses.ts";
import type { Entry, Replay } from "./replay.ts";

export interface Verdict extends Pick<AttemptOutcome, "forgets" | "cleanup"> {
  /** Whether no further attempt could help. */
  readonly isFinal: boolean;
  /** The likely cause, for the job's error. */
  readonly hint?: string;
  /** `onError` hears of each subject once for a job. */
  readonly warning?: readonly [subject: string, error: Error];
}

export function verdictOn(error: unknown, replay: Replay | undefined, { taken }: AttemptControl): Verdict {
  if (replay === undefined) return { isFinal: isPermanent(error) };
  const chain = chainOf(error);
  const failures = replay.failuresIn(chain);
  const isUnstorable = ({ record }: Entry): boolean => record.fault === "unstorable" || record.fault === "full";
  const isFinal = isPermanent(error) || failures.some(isUnstorable);
  const forgets = replay.forgottenBy(chain);
  const cleanup = replay.cleanupBefore(chain, forgets);
  const unused = failures.find(({ promise }) => !promise.isUsed);
  const verdict = { isFinal, forgets, cleanup, ...(unused && { hint: neverUsed(unused.record.name) }) };
  const divergence = replay.divergenceIn(chain);
  if (divergence !== undefined) return { ...verdict, hint: divergence.message, warning: ["replay", divergence] };
  if (isFinal) return verdict;
  const stuck = replay.stuckSteps(forgets);
  if (stuck.length > 0 && (taken.attempt > 1 || error instanceof RetryAfter))
    return { ...verdict, warning: ["replay", onlyReplayed(stuck)] };
  const [polled] = failures;
  if (!(error instanceof RetryAfter) || !polled?.retries) return verdict;
  return { ...verdict, warning: ["attempts", postponedAgain(polled.record.name, polled.retries + 1)] };
}
