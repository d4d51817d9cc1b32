/**
 * The state of each call's undo, as notes in the journal (docs/internals/jobs.md#undoing-a-job).
 * @module
 */
import { RESULT_NOT_STORED } from "../limits.ts";
import { hasUndosLeft, type Job, type Undos } from "../state/rows.ts";
import type { JournalRecord } from "../workers/reports.ts";
import type { RecordInput } from "./calls.ts";
import type { Journal } from "./journal.ts";
import { callOf, IN_DOUBT, NOT_UNDONE, undoNameOf } from "./notes.ts";

export const NO_UNDOS: Undos = { started: 0, children: 0, stuck: 0, due: 0, failed: 0, floor: -1 };

export function undoOf(journal: Journal, call: string): JournalRecord | undefined {
  const note = journal.undos && journal.latest(undoNameOf(call));
  return note?.kind === "undo" ? note : undefined;
}

/** The last note of each undo, newest first. */
export function* latestUndos(journal: Journal, state: JournalRecord["state"]): Generator<JournalRecord> {
  for (let index = journal.length - 1; index >= 0; index--) {
    const note = journal.head(index);
    if (note.kind === "undo" && note.state === state && journal.indexOf(note.name) === index) yield note;
  }
}

/**
 * The due undo of the call that ended last, or without `isByStep` the one that was noted last. They differ only if a
 * deploy has added an undo to a finished call. The worker's `dueUndos` must give the same orders.
 */
export function nextUndo(journal: Journal, isByStep: boolean | undefined): JournalRecord | undefined {
  if (!journal.undos?.due) return undefined;
  let next: JournalRecord | undefined;
  // No note precedes its place, so the search ends at the latest place that it has found.
  for (let index = journal.length - 1, latest = -1; index > latest; index--) {
    const note = journal.head(index);
    if (note.kind !== "undo" || note.state !== "due" || journal.indexOf(note.name) !== index) continue;
    const call = callOf(note);
    const place = isByStep && journal.latest(call)?.state === "done" ? journal.indexOf(call)! : index;
    if (place > latest) [next, latest] = [note, place];
  }
  return next;
}

/** Appends a note, and keeps the row's summary equal to the sum over the last notes. */
export function noteUndo(journal: Journal, call: string, fields: Omit<JournalRecord, "name" | "kind">): void {
  const old = undoOf(journal, call);
  const undos = { ...(journal.undos ?? NO_UNDOS) };
  const count = ({ state, child, fault }: typeof fields, change: 1 | -1): void => {
    if (state === "started" || state === "due" || state === "failed") undos[state] += change;
    if (child !== undefined) undos.children += change;
    if (fault !== undefined) undos.stuck += change;
  };
  if (old !== undefined) count(old, -1);
  count(fields, 1);
  // An undo that has run needs no replay, and a retry must still be able to remove the failed notes before it.
  if (fields.state === "started" && fields.value !== IN_DOUBT) undos.floor = journal.length;
  journal.undos = undos;
  journal.append({ name: undoNameOf(call), kind: "undo", plan: old?.plan, ...fields }, true);
}

/** The call may already have a record: that of a new child, or any if a deploy has added the undo. */
export function startUndo(journal: Journal, { name, undo }: RecordInput, attempt: number, at: number): void {
  const call = journal.latest(name);
  if ((undoOf(journal, name)?.state ?? "void") !== "void" || call?.state === "failed") return;
  const child = call?.state === "open" ? call.child : undefined;
  noteUndo(journal, name, { state: "started", at, plan: [undo!.attempts, undo!.backoffMs, attempt], child });
  if (call?.state === "done") noteUndo(journal, name, { state: "due", at });
}

/** Call before a step's result is recorded. Its undo is declared by a replay of the attempt in which it returned. */
export function moveStart(journal: Journal, name: string, attempt: number, at: number): void {
  const note = undoOf(journal, name);
  if (note?.state !== "started" || (note.child ?? note.fault) !== undefined) return;
  const [attempts, backoffMs, startedIn] = note.plan!;
  if (startedIn !== attempt) noteUndo(journal, name, { state: "started", at, plan: [attempts, backoffMs, attempt] });
}

/** A worker says how a try has ended that has no record of its own. */
export function endTry(journal: Journal, { name, state, value, parts, buffers }: RecordInput, at: number): void {
  const note = undoOf(journal, name);
  if (note?.state === "started" && note.child === undefined)
    noteUndo(journal, name, { state: state!, at, value, parts, buffers });
}

/** Call after the end of a step or child is recorded. */
export function endCall(journal: Journal, name: string, at: number, child?: Job): void {
  const note = undoOf(journal, name);
  if (note === undefined || note.state === "void") return;
  if (journal.latest(name)?.state === "done") noteUndo(journal, name, { state: "due", at });
  else if (note.child !== undefined) noteUndo(journal, name, { ...remainsOf(child), at });
}

/** The note for a child that has given no result. It stays `started` if the child may have left an effect. */
export function remainsOf(child: Job | undefined): Pick<JournalRecord, "state" | "fault"> {
  if (child === undefined) return { state: "started" };
  if (hasUndosLeft(child)) return { state: "started", fault: "failed" };
  const { state, holder, error, extras } = child;
  const isCutShort = state === "cancelled" && extras.undoing === undefined && (holder ?? extras.journal) !== undefined;
  const hasEffects = error?.startsWith(NOT_UNDONE) || error?.startsWith(RESULT_NOT_STORED);
  const isClean = (state === "failed" || state === "cancelled") && !isCutShort && !hasEffects;
  return { state: isClean ? "void" : "started" };
}

/** Deleting the last note of each failed undo makes it due again, in its old order. */
export function reopenFailedUndos(journal: Journal): void {
  const undos = journal.undos!;
  journal.remove(
    new Set(Array.from(latestUndos(journal, "failed"), ({ name }) => name)),
    ({ state }) => state === "failed",
  );
  journal.undos = { ...undos, due: undos.due + undos.failed, failed: 0 };
}
