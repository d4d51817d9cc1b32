/**
 * From version 4, a journal also has notes about its calls: the state of a call's undo, and the errors of a step's
 * earlier attempts. A note is a record with a name of its own, which no handler asks for.
 * @module
 */
import type { JournalRecord } from "../workers/reports.ts";

const UNDO = "\0u";
const HISTORY = "\0h";

/** Begins the error of a job that may have left an effect behind. */
export const NOT_UNDONE = "not undone: ";

/** The value of an undo that has run, but may have acted on a placeholder. */
export const IN_DOUBT = "in doubt";

/** The value of a failed record that stands for an error, and not for a result, that could not be stored. */
export const HAS_THROWN = "has thrown";

/** `job.version` is recorded as a nested step. The prefix leaves its name free for another. */
export const VERSION_PREFIX = "version of ";

/**
 * A worker's note of changes to a handler's data is a nested step too. It shares the prefix of versions, because the
 * released machines already leave those out of a saga's steps.
 */
export const CHANGES_PREFIX: string = `${VERSION_PREFIX}\0changes `;

export const isChangeNote = ({ name, isNested }: JournalRecord): boolean =>
  isNested === true && name.startsWith(CHANGES_PREFIX);

/** The value of the note that a forgotten step leaves behind. */
export interface History {
  readonly errors: readonly string[];
  readonly tries: number;
  /** Whether one of the errors has used up an attempt, so that the step's success renews the job's attempts. */
  readonly renews: boolean;
  /**
   * The calls between catching one of the errors and rethrowing it. A run in which the step succeeds need not make
   * them.
   */
  readonly cleanup?: readonly string[];
  /** Of the first attempt that reported a `cleanup`. */
  readonly token?: bigint;
  /** The last error that other records followed, as the worker stored it. */
  readonly caught?: unknown;
}

export const undoNameOf = (call: string): string => UNDO + call;
export const historyNameOf = (step: string): string => HISTORY + step;

export const isNote = ({ kind }: JournalRecord): boolean => kind === "undo" || kind === "history";

/** The name of the call that a record belongs to. */
export function callOf(record: JournalRecord): string {
  return isNote(record) ? record.name.slice(UNDO.length) : record.name;
}
