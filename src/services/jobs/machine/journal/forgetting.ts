/**
 * Lets failed calls run again. From version 4 a step leaves a note of its errors behind.
 * @module
 */

import type { AttemptOutcome } from "../calls.ts";
import type { Execution } from "../execution.ts";
import { KEPT_FAILURES, MAX_CLEANUP_CALLS, SHOWN_ERROR_LENGTH } from "../limits.ts";
import type { JournalRecord } from "../workers/reports.ts";
import type { Journal } from "./journal.ts";
import { callOf, type History, historyNameOf } from "./notes.ts";

const NO_HISTORY: History = { errors: [], tries: 0, renews: false };

export function historyOf(journal: Journal, step: string): History {
  const index = journal.indexOf(historyNameOf(step));
  const note = index === undefined ? undefined : journal.preview(index);
  return note?.kind === "history" ? (note.value as History) : NO_HISTORY;
}

/** Each of `failures` is the last record of its name. With `renews`, they have used up an attempt. */
export function forget(
  { rules, date: at }: Execution,
  journal: Journal,
  failures: readonly JournalRecord[],
  renews: boolean,
): void {
  const names = new Set(failures.map(({ name }) => name));
  const steps = rules.renewsAttempts ? failures.filter(({ kind }) => kind === "step") : [];
  const histories = new Map(steps.map(({ name }) => [name, historyOf(journal, name)]));
  for (const [name, history] of rules.keepsCaughtErrors ? histories : []) {
    const index = journal.indexOf(name)!;
    if (index < journal.length - 1) histories.set(name, { ...history, caught: journal.value(index) });
  }
  const removed = journal.remove(
    new Set([...names, ...steps.map(({ name }) => historyNameOf(name))]),
    ({ name, kind, state }) => kind === "history" || (names.has(name) && state !== "forgotten"),
  );
  for (const { name, error } of removed) {
    const history = histories.get(name);
    if (history !== undefined && error !== undefined) histories.set(name, withError(history, error));
  }
  // The records that an undo's replay may need have stayed.
  for (const { name, kind } of failures)
    if ((journal.latest(name)?.state ?? "forgotten") !== "forgotten")
      journal.append({ name, kind, state: "forgotten", at });
  for (const [step, history] of histories) note(journal, step, { ...history, renews: renews || history.renews }, at);
}

/** Appends a note only if the list grows, so an attempt that repeats itself adds nothing. */
export function noteCleanup(journal: Journal, failure: number, { cleanup, token }: AttemptOutcome, at: number): void {
  const { name } = journal.head(failure);
  const { cleanup: known = [], ...history } = historyOf(journal, name);
  const calls = cleanup!.filter((index) => index < journal.length).map((index) => callOf(journal.head(index)));
  const all = [...new Set([...known, ...calls])].slice(0, MAX_CLEANUP_CALLS);
  if (all.length > known.length) note(journal, name, { token, ...history, cleanup: all }, at);
}

function note(journal: Journal, step: string, value: History, at: number): void {
  // Workers of version 3 pass over a nested record.
  journal.append({ name: historyNameOf(step), kind: "history", state: "done", at, isNested: true, value }, true);
}

function withError({ errors, tries, ...rest }: History, error: string): History {
  return { errors: [...errors, error.slice(0, SHOWN_ERROR_LENGTH)].slice(-KEPT_FAILURES), tries: tries + 1, ...rest };
}
