/**
 * Error messages for a data directory that cannot be used.
 * @module
 */
import { existsSync, readdirSync, readlinkSync, realpathSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { ViewstampError } from "../../protocol/errors.ts";
import { codeIn, messageOf } from "../faults.ts";
import { areUntouched, keptBeforeRecovery, newBeside } from "../names.ts";

const ADVICE: Readonly<Record<string, string>> = {
  ENOSPC: "The disk is full. Free some space; viewstamp log verify lists leftover files that can be deleted",
  EDQUOT: "The disk quota is used up. Free some space or raise the quota",
  EMFILE: "This process has too many open files. Raise its limit (ulimit -n)",
  ENFILE: "The system has too many open files. Raise its limit or stop other programs",
  EROFS: "The file system is read-only. Choose a writable directory",
  EEXIST: "The path is a file. Choose a directory",
  ENOTDIR: "A part of the path is a file. Choose a directory",
};

export function unusable(directory: string, cause: unknown): ViewstampError {
  const why = messageOf(cause);
  const advice = ADVICE[codeIn(cause)] ?? "Choose a directory that this process can create and write to";
  return new ViewstampError("StorageFailed", `cannot use ${directory} as a data directory (${why}). ${advice}`, {
    cause,
  });
}

/**
 * To begin with an empty directory could be to begin an empty cluster: what to do instead, where an interrupted recovery has
 * left the data beside it. Its new data is there too then; a recovery that was completed has given that its place.
 */
export function leftByRecovery(directory: string): string | undefined {
  const place = linkedFrom(directory);
  const kept = keptBeforeRecovery(place);
  if (!existsSync(kept) || !mayHaveNewBeside(place)) return undefined;
  const rest = `and delete ${newBeside(place)}*`;
  if (!existsSync(place))
    return `${place} does not exist because a recovery was interrupted. Rename ${kept} to ${place}, ${rest}`;
  if (!isWithoutData(place)) return undefined;
  return (
    `${place} holds no data because an interrupted recovery left the data in ${kept}. Delete ${place}, ` +
    `rename ${kept} to ${place}, ${rest}. To start this node empty instead, move ${kept} elsewhere`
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

/** Who may not even look into a directory has made nothing in it. */
export function isForbidden(error: Error): boolean {
  return ["EACCES", "EPERM"].includes(codeIn(error));
}
