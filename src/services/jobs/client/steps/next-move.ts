/**
 * Decides what a run does when it has no record to deliver.
 * @module
 */

import { TIMEOUTS } from "../timeouts.ts";
import { type Call, hasLost, isNested, isOpen } from "./delivery.ts";

/** A run with this many records waits a moment for its children, because a replay would cost more. */
const LONG_JOURNAL = 64;

export interface IdleRun {
  readonly pending: Iterable<Call>;
  /** The calls whose steps are running. */
  readonly trying: ReadonlySet<Call>;
  /** A lock of `acquire` has no callback, so it encloses every call. */
  readonly holdsLock: boolean;
  /** Also true for a try that has outlived its time limit. */
  readonly hasRunningSteps: boolean;
  /** Since the handler last made a call or had one settled. */
  readonly idleMs: number;
  /** Whether the handler may have left its open waits behind. */
  readonly isUnsure: boolean;
  /** Set if the previous run was suspended too soon at this point. */
  readonly minIdleMs: number | undefined;
  readonly records: number;
  readonly replayMs: number;
}

export type Move =
  /** The handler or one of its steps will act next. */
  | { readonly type: "goOn" }
  | { readonly type: "wait"; readonly ms: number; readonly isForStep: boolean }
  /** The waits of `enclosed` are inside locks, so they fail the job instead. */
  | { readonly type: "suspend"; readonly awaited: readonly Call[]; readonly enclosed: readonly Call[] };

const GO_ON: Move = { type: "goOn" };

export function nextMove(run: IdleRun): Move {
  const { trying, idleMs } = run;
  for (const call of trying) if (!hasLost(call) && !isNested(call)) return GO_ON;
  const awaited = [...run.pending].filter((call) => !trying.has(call) && !hasLost(call));
  const enclosed = awaited.filter(({ scopes }) => run.holdsLock || scopes.some(isOpen));
  // A handler that has only put its waits aside is busy with something else, so we let it go on.
  if (!awaited.some(({ step, promise }) => step !== undefined || promise.isUsed)) return GO_ON;
  // A step inside a lock or another step spends its backoff in this run.
  if (enclosed.some(({ step }) => step !== undefined)) return GO_ON;
  if (run.hasRunningSteps && idleMs < TIMEOUTS.stragglerMs)
    return { type: "wait", ms: TIMEOUTS.stragglerMs - idleMs, isForStep: true };
  const ms = lingerMs(run, awaited, enclosed.length > 0) - idleMs;
  return ms > 0 ? { type: "wait", ms, isForStep: false } : { type: "suspend", awaited, enclosed };
}

function lingerMs(run: IdleRun, awaited: readonly Call[], wouldFail: boolean): number {
  if (wouldFail) return run.isUnsure ? TIMEOUTS.gapMs : 0;
  if (run.minIdleMs !== undefined) return run.minIdleMs;
  if (run.records < LONG_JOURNAL || !awaited.some(({ kind }) => kind === "child")) return 0;
  return Math.min(2 * run.replayMs, TIMEOUTS.lingerMs);
}
