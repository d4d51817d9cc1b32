/**
 * How the errors and the progress of a prepaid job give way, in two stages. Each returns the same object if it has
 * nothing to drop.
 * @module
 */

import { NOT_UNDONE } from "../journal/notes.ts";
import { ERROR_DROPPED, OUT_OF_QUOTA, SHORT_ERROR_LENGTH } from "../limits.ts";
import { cut } from "../state/encoded.ts";
import { isFinished, type Job, type Undoing, withExtras } from "../state/rows.ts";
import { isStockError } from "../store/extras.ts";

/** Leaves a finished job the start of its error. A saga's error says what is left to undo, so all of it stays. */
export function shortened(job: Job): Job {
  const { state, error, extras } = job;
  const isCut = extras.undos === undefined && error !== undefined && error.length > SHORT_ERROR_LENGTH;
  const short = !isFinished(state) ? undefined : isCut ? cut(error, SHORT_ERROR_LENGTH) : error;
  if (short === error && (extras.failures ?? extras.progress) === undefined) return job;
  return { ...job, error: short, extras: withExtras(extras, { failures: undefined, progress: undefined }) };
}

/** Leaves only stock errors. */
export function withoutTexts(job: Job): Job {
  const { state, error, extras } = job;
  const { failures, progress, unreported, undoing } = extras;
  if ((error ?? failures ?? progress ?? unreported ?? undoing) === undefined) return job;
  const stock = isFinished(state) ? stockErrorFor(error) : undefined;
  const rest = withExtras(extras, {
    failures: undefined,
    progress: undefined,
    unreported: stockErrorFor(unreported),
    undoing: undoing && undoingWithoutTexts(undoing),
  });
  return stock === error && rest === extras ? job : { ...job, error: stock, extras: rest };
}

/** It still says whether an effect may be left, and whether the job's steps may be dropped. */
export function stockErrorFor(error: string | undefined): string | undefined {
  if (error === undefined || isStockError(error)) return error;
  if (error.startsWith(NOT_UNDONE)) return NOT_UNDONE + ERROR_DROPPED;
  return error.includes(OUT_OF_QUOTA) ? OUT_OF_QUOTA : ERROR_DROPPED;
}

function undoingWithoutTexts(undoing: Undoing): Undoing {
  const { error, tries } = undoing;
  const [stock, stockOfTry] = [stockErrorFor(error), stockErrorFor(tries?.error)];
  if (stock === error && stockOfTry === tries?.error) return undoing;
  return { ...undoing, error: stock, tries: tries && { ...tries, error: stockOfTry! } };
}
