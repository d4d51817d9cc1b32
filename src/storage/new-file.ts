/**
 * Creates a small file atomically: writes it under a temporary name, syncs it, renames it and syncs the directory.
 * @module
 */
import type { Callback, Disk, DiskFile } from "./disk.ts";
import { temporaryName } from "./names.ts";
import { inSequence, then } from "./steps.ts";

/** Passes the file to the callback, still open. After an error the file is closed. */
export function makeFile(disk: Disk, name: string, bytes: Uint8Array, done: Callback<DiskFile>): void {
  const temporary = temporaryName(name, disk.lockNumber);
  const failed = (error: Error | undefined): void => done(error, undefined);
  disk.create(
    temporary,
    then(failed, (file) =>
      inSequence(
        [
          (next) => file.append(bytes, next),
          (next) => file.sync(next),
          (next) => disk.rename(temporary, name, next),
          (next) => disk.syncDirectory(next),
        ],
        (error) => (error === undefined ? done(undefined, file) : file.close(() => failed(error))),
      ),
    ),
  );
}
