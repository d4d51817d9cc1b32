/**
 * The errors and warnings for a handler that uses its job wrongly.
 * @module
 */
import { ViewstampError } from "../../../../kernel/protocol/errors.ts";
import type { JobInfo } from "../../machine/calls.ts";
import { cycleAdviceFor } from "../../machine/controls.ts";
import { MAX_CALLS } from "../../machine/limits.ts";
import { CONTINUE_ADVICE, jobName } from "../../machine/refusals.ts";
import type { JournalRecord } from "../../machine/workers/reports.ts";
import { PermanentError, textOf } from "../failures.ts";

const SHOWN_NAMES = 5;

const quoted = (name: string): string => JSON.stringify(name);
const listed = (names: readonly string[]): string => names.slice(0, SHOWN_NAMES).map(quoted).join(", ");

function invalid(message: string, data: Record<string, unknown>): ViewstampError {
  return new ViewstampError("InvalidInput", message, { data });
}

export function usedTwice(name: string): ViewstampError {
  return invalid(`the name ${quoted(name)} is used twice in one attempt; in a loop, add the index to it`, { name });
}

export function insideStep(name: string): ViewstampError {
  return invalid(`${quoted(name)} cannot suspend the job while a step runs; call it after the step`, { name });
}

/** `blocked` is the child, or one of its descendants. */
export function awaitsOwnSlot(step: string, name: string, blocked: JobInfo): ViewstampError {
  const { queue, id, heldBy } = blocked;
  const limit = heldBy === undefined ? "its workers' concurrency" : `the queue's ${heldBy}`;
  const message = `step ${quoted(step)} awaits the child ${quoted(name)}, but ${jobName(blocked)} cannot start, because this job keeps its slot of ${limit} while the step runs; ${cycleAdviceFor(heldBy)}`;
  return invalid(message, { name, queue, id });
}

export function nestedUndo(name: string): ViewstampError {
  return invalid(`${quoted(name)} is inside another step, so it cannot have an undo; give that to the outer step`, {
    name,
  });
}

export function undoInsideLock(name: string): ViewstampError {
  const message = `${quoted(name)} is called under a lock, which its undo would not hold; take the lock inside the step and inside the undo, or give such jobs the same key`;
  return invalid(message, { name });
}

export function insideUndo(name: string): ViewstampError {
  return invalid(`${quoted(name)} cannot be called inside an undo, which is itself recorded and retried like a step`, {
    name,
  });
}

export function insideLock(name: string): PermanentError {
  return new PermanentError(
    `${quoted(name)} would suspend the job while it holds a lock, which could then never be released; wait outside the lock, or give such jobs the same key`,
  );
}

export function tooManyCalls(name: string): ViewstampError {
  const message = `${quoted(name)} did not begin, because a job may have ${MAX_CALLS} steps, waits and children; ${CONTINUE_ADVICE}`;
  return invalid(message, { name, max: MAX_CALLS });
}

export function otherKind({ name, kind }: JournalRecord, asked: string): ViewstampError {
  return invalid(
    `${quoted(name)} is now a ${asked}, but an earlier run has begun it as a ${kind}; give it another name`,
    { name },
  );
}

function changed(place: string, steps: readonly string[]): string {
  const running = steps.length === 0 ? "many steps" : `${steps.length === 1 ? "step" : "steps"} ${listed(steps)}`;
  return `${place} changed while ${running} ran, and this replay lacks the change; let the step change a copy and return that, and let the handler make the change for the jobs that have run the step`;
}

export function lostChange(place: string, steps: readonly string[]): ViewstampError {
  return invalid(changed(place, steps), { names: steps });
}

/** A getter throws this. */
export function readLostChange(place: string, steps: readonly string[]): TypeError {
  return new TypeError(changed(place, steps));
}

export function cutOff(name: string, ms: number): ViewstampError {
  const message = `step ${quoted(name)} was cut off, because it still ran ${ms} ms after its handler had ended; await the step, or give it a timeLimitMs`;
  return new ViewstampError("Timeout", message, { outcomeUnknown: true, data: { name, timeLimitMs: ms } });
}

export function neverUsed(name: string): string {
  return `step ${quoted(name)} threw this, and nothing has used its promise; await the step, or catch its error`;
}

export function returnedLate(name: string): ViewstampError {
  const message = `step ${quoted(name)} has returned after its time limit, so it took effect although that try had failed`;
  return new ViewstampError("Timeout", message, { data: { name } });
}

export function notDeclared(name: string, cause: unknown, unrecorded: string | undefined): ViewstampError {
  let reason = "it must make the same calls as before, with their undos";
  if (unrecorded !== undefined)
    reason = `it stopped at ${quoted(unrecorded)}, which this job never ran; put a new call behind job.version`;
  if (cause !== undefined) reason = `it threw ${textOf(cause)}`;
  const message = `the replayed handler did not reach the undo of ${quoted(name)}; ${reason}`;
  return new ViewstampError("InvalidInput", message, { cause, data: { name } });
}

export function passedOver(names: readonly string[], undos: readonly string[]): ViewstampError {
  const message = `to reach its undos, the replayed handler has passed over ${listed(names)}, which this job never ran, so the undos of ${listed(undos)} are in doubt; put a new step behind job.version`;
  return invalid(message, { names });
}

export function addedTooLate(names: readonly string[]): ViewstampError {
  const message = `the undo of ${listed(names)} does not run, because the job has not woken since that undo was added; reverse the step yourself`;
  return invalid(message, { names });
}

export function noResult(name: string): ViewstampError {
  return invalid(`${quoted(name)} has no result, because this job never ran it; put a new step behind job.version`, {
    name,
  });
}

export function notAsked(names: readonly string[]): ViewstampError {
  const message = `the job is done, but its handler never asked for ${listed(names)}, which an earlier run has recorded; if a step was renamed, its work has run again`;
  return invalid(message, { names });
}

export function onlyReplayed(names: readonly string[]): ViewstampError {
  const message = `this attempt ran no step, and only replayed the failure of ${listed(names)}, which the handler had caught; to run such a step again, rethrow its error or give the step its own attempts, or call jobs.retry with { failedSteps: true } once the job is failed or cancelled`;
  return invalid(message, { names });
}

export function rethrownEarly(name: string, next: string): ViewstampError {
  const message = `the replayed error of ${quoted(name)} was rethrown, although an earlier run caught it and went on to ${quoted(next)}; that step does not run again, so let the catch depend only on steps and on the error's name, code or status, and call jobs.retry`;
  return invalid(message, { name });
}

export function postponedAgain(name: string, attempts: number): ViewstampError {
  const message = `step ${quoted(name)} has used up its ${attempts} attempts, but its last RetryAfter postpones the job, which gives it new ones; to give up, catch that error around job.step and throw PermanentError`;
  return invalid(message, { name, attempts });
}
