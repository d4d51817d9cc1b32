/**
 * Gives each new file to the user who owns the data directory, if this process runs as root. Otherwise a node that
 * later runs as that user could not open the files.
 * @module
 */

import {
  closeSync,
  fchownSync,
  fstatSync,
  lchownSync,
  lstatSync,
  openSync,
  readdirSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { unlessThrown } from "../../util/unless-thrown.ts";
import { FILE_MODE } from "./calls.ts";

/** Returns the directory's owner. If that is root, as is usual for a mounted volume, returns the log's owner. */
export function userOf(directory: string): { readonly uid: number; readonly gid: number } {
  const own = statSync(directory);
  if (own.uid !== 0) return own;
  const log = readdirSync(directory).find((name) => /^log-\d+$/.test(name));
  return log === undefined ? own : lstatSync(join(directory, log));
}

/** Gives a root-owned file to `userOf(directory)`, without following links. `file` is a descriptor or a path. */
export function giveToUser(directory: string, file: number | string): void {
  try {
    if (process.platform === "win32" || (typeof file === "number" ? fstatSync(file) : lstatSync(file)).uid !== 0)
      return;
    const { uid, gid } = userOf(directory);
    if (uid === 0) return;
    if (typeof file === "number") fchownSync(file, uid, gid);
    else lchownSync(file, uid, gid);
  } catch {
    // Some mounts and containers do not let root change owners, and a node must still run there.
  }
}

/** Gives the directories that `mkdir` has made, from `first` down to `directory`, to the owner of their parent. */
export function giveNewDirectories(directory: string, first: string | undefined): void {
  if (first === undefined || process.platform === "win32") return;
  try {
    const { uid, gid } = statSync(dirname(first));
    if (uid === 0 || statSync(directory).uid !== 0) return;
    for (let path = directory; path.startsWith(first); path = dirname(path)) lchownSync(path, uid, gid);
  } catch {
    // As in `giveToUser`.
  }
}

/** Creates the file and sets its owner, and only then calls `text` for the content. Fails if the file exists. */
export function createSmallFile(path: string, text: () => string = () => ""): void {
  const descriptor = openSync(path, "wx", FILE_MODE);
  try {
    giveToUser(dirname(path), descriptor);
    const bytes = new TextEncoder().encode(text());
    for (let written = 0; written < bytes.length;) written += writeSync(descriptor, bytes, written);
  } finally {
    closeSync(descriptor);
  }
}

/** `undefined` on Windows, and on Deno without `--allow-sys`. */
export function ownUid(): number | undefined {
  return unlessThrown(() => process.getuid?.());
}
