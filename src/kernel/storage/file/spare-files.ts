/**
 * The files of a data directory that no start needs: the previous snapshot and log, and the copy from before an edit.
 * @module
 */
import { constants, existsSync, readdirSync, unlinkSync } from "node:fs";
import { copyFile, mkdir, open, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import type { KeptCopy } from "../../protocol/rows.ts";
import type { FileInfo } from "../disk.ts";
import { COPY_NAME, NOTE_NAME, originalOfPrevious, temporaryName } from "../names.ts";
import { DIRECTORY_MODE, syncDirectory } from "./calls.ts";
import { giveToUser } from "./user.ts";

/** Spare files must leave this much of the disk free. */
export const SPARE_RESERVE_BYTES: number = 16 << 20;

/** For a disk that is filling up, perhaps as the file `created` was refused. Returns whether a file was removed. */
export function removePrevious(directory: string, created: string = ""): boolean {
  try {
    const all = readdirSync(directory);
    // From the start of a quarantine until the next snapshot, these files may be the only intact copy of the data.
    const isQuarantining = [created, ...all].some((name) => name.startsWith(`${NOTE_NAME}.`));
    if (isQuarantining || !all.some((name) => name.startsWith("snapshot-"))) return false;
    const names = all.filter((name) => originalOfPrevious(name) !== undefined);
    for (const name of names) unlinkSync(join(directory, name));
    return names.length > 0;
  } catch {
    // The caller reports the full disk.
    return false;
  }
}

/** Makes a data directory of the first `bytes` of each file. It appears whole or not at all. */
export async function copyAside(directory: string, files: readonly FileInfo[], freeBytes: number): Promise<KeptCopy> {
  const path = join(directory, COPY_NAME);
  if (existsSync(path)) return { path, isNew: false };
  const temporary = temporaryName(path);
  await rm(temporary, { recursive: true, force: true });
  if (files.reduce((sum, { bytes }) => sum + bytes, SPARE_RESERVE_BYTES) > freeBytes)
    throw new Error("the disk has no room for it");
  try {
    await mkdir(temporary, { mode: DIRECTORY_MODE });
    for (const { name, bytes } of files) {
      await copyFile(join(directory, name), join(temporary, name), constants.COPYFILE_FICLONE);
      giveToUser(directory, join(temporary, name));
      const file = await open(join(temporary, name), "r+");
      await file
        .truncate(bytes)
        .then(() => file.sync())
        .finally(() => file.close());
    }
    giveToUser(directory, temporary);
    await syncDirectory(temporary);
    await rename(temporary, path);
    await syncDirectory(directory);
    return { path, isNew: true };
  } finally {
    await rm(temporary, { recursive: true, force: true });
  }
}
