/**
 * Builds the errors for a data directory that cannot be used, and adds advice for each cause, such as a full disk.
 * @module
 */

import { existsSync, readdirSync, readlinkSync, realpathSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { ViewstampError } from "../../protocol/errors.ts";
import { lacksPermission } from "../../protocol/permission-errors.ts";
import { shellWord } from "../../util/shell-word.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { codeIn, messageOf } from "../errors.ts";
import { areUntouched, beforeRecoveryPath, newBeside } from "../names.ts";

const ADVICE: Readonly<Record<string, string>> = {
  ENOSPC: "The disk is full. Free some space; viewstamp log verify lists leftover files that can be deleted",
  EDQUOT: "The disk quota is used up. Free some space or raise the quota",
  EMFILE: "This process has too many open files. Raise its limit (ulimit -n)",
  ENFILE: "The system has too many open files. Raise its limit or stop other programs",
  EACCES: "Choose a directory that this process can create and write to, or give it to this user (chown -R)",
  EIO: "The disk fails. The fault may pass, so try again",
  EROFS: "The file system is read-only. Choose a writable directory",
  EEXIST: "The path is a file. Choose a directory",
  ENOTDIR: "A part of the path is a file. Choose a directory",
};

export function unusable(directory: string, cause: unknown): ViewstampError {
  const why = messageOf(cause);
  const advice = lacksPermission(why)
    ? "A node writes in its data directory, and reads in the directory above it"
    : (ADVICE[codeIn(cause)] ?? "Choose a directory that this process can create and write to");
  return new ViewstampError("StorageFailed", `cannot use ${directory} as a data directory (${why}). ${advice}`, {
    cause,
  });
}

/**
 * Returns repair instructions if an interrupted `recover --force` left the directory without data, which shows in the
 * old and the new data both lying next to it. The node must not start then, because it could create an empty cluster.
 */
export function leftByRecovery(directory: string): string | undefined {
  const target = linkedFrom(directory);
  const oldDirectory = beforeRecoveryPath(target);
  if (!existsSync(oldDirectory) || !mayHaveNewBeside(target)) return undefined;
  const rest = `check it with "viewstamp log verify ${shellWord(target)}", and delete ${newBeside(target)}*`;
  if (!existsSync(target))
    return `${target} does not exist because a recovery was interrupted. Rename ${oldDirectory} to ${target}, ${rest}`;
  if (!isWithoutData(target)) return undefined;
  return (
    `${target} holds no data because an interrupted recovery left the data in ${oldDirectory}. Delete ${target}, ` +
    `rename ${oldDirectory} to ${target}, ${rest}. To start this node empty instead, move ${oldDirectory} elsewhere`
  );
}

/** Follows symbolic links, even dangling ones, because a recovery works at the link's target. */
function linkedFrom(path: string): string {
  try {
    return linkedFrom(resolve(realpathSync(dirname(path)), readlinkSync(path)));
  } catch {
    return path;
  }
}

/** True if a recovery's new directory lies next to `target`, or if the parent directory cannot be listed. */
function mayHaveNewBeside(target: string): boolean {
  return (
    unlessThrown(() => readdirSync(dirname(target)).some((name) => name.startsWith(newBeside(basename(target))))) ??
    true
  );
}

/** False if the directory cannot be listed; the caller's own access reports that error. */
function isWithoutData(directory: string): boolean {
  return unlessThrown(() => areUntouched(readdirSync(directory))) ?? false;
}

/** True for a permission error. A process that cannot open a directory has no entries of its own to sync there. */
export function isForbidden(error: Error): boolean {
  return ["EACCES", "EPERM"].includes(codeIn(error));
}
