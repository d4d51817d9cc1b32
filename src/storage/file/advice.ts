/**
 * What is wrong where a directory cannot be used, in words that say what to do.
 * @module
 */
import { existsSync, readdirSync, readlinkSync, realpathSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { ViewstampError } from "../../protocol/errors.ts";
import { areUntouched, keptBeforeRecovery, newBeside } from "../names.ts";

const ADVICE: Readonly<Record<string, string>> = {
  ENOSPC: "the disk is full: make room on it (viewstamp log verify says what is left over there and may go)",
  EDQUOT: "its owner's share of the disk is used up: make room, or raise the quota",
  EMFILE: "this process has too many files open: raise its limit (ulimit -n)",
  ENFILE: "the system has too many files open",
  EROFS: "the file system is mounted read-only",
  EEXIST: "it is a file: name a directory",
  ENOTDIR: "a part of this path is a file: name a directory",
};

export function unusable(directory: string, cause: unknown): ViewstampError {
  const why = cause instanceof Error ? cause.message : String(cause);
  const advice = ADVICE[codeIn(cause)] ?? "name a directory that this process may create and write";
  return new ViewstampError("StorageFailed", `${directory} cannot be used for data (${why}): ${advice}`, { cause });
}

/**
 * To begin with an empty directory could be to begin an empty cluster: what to do instead, where an interrupted recovery has
 * left the data beside it. Its new data is there too then; a recovery that was completed has given that its place.
 */
export function leftByRecovery(directory: string): string | undefined {
  const place = linkedFrom(directory);
  const kept = keptBeforeRecovery(place);
  if (!existsSync(kept) || !mayHaveNewBeside(place)) return undefined;
  const rest = `and remove ${newBeside(place)}*`;
  if (!existsSync(place))
    return `there is no directory ${place}, but what an interrupted recovery has left: rename ${kept} to ${place}, ${rest}`;
  if (!isWithoutData(place)) return undefined;
  return (
    `there is no data in ${place}, but in ${kept}, where an interrupted recovery has left it: remove ${place} and ` +
    `rename ${kept} to it, ${rest}; or move ${kept} away, if this node is to begin with nothing`
  );
}

/** Where a link leads, also if nothing is there any more: a recovery works in that place. */
function linkedFrom(path: string): string {
  try {
    return linkedFrom(resolve(realpathSync(dirname(path)), readlinkSync(path)));
  } catch {
    return path;
  }
}

/** Whoever may not look has to take it that there is. */
function mayHaveNewBeside(place: string): boolean {
  try {
    return readdirSync(dirname(place)).some((name) => name.startsWith(newBeside(basename(place))));
  } catch {
    return true;
  }
}

/** Whoever cannot read it learns that from whoever has to. */
function isWithoutData(directory: string): boolean {
  try {
    return areUntouched(readdirSync(directory));
  } catch {
    return false;
  }
}

export function codeIn(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}

/** Who may not even look into a directory has made nothing in it. */
export function isForbidden(error: Error): boolean {
  return ["EACCES", "EPERM"].includes(codeIn(error));
}
