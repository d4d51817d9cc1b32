/**
 * Creates a small file atomically: writes it under a temporary name, syncs it, renames it and syncs the directory.
 * @module
 */

import type { Disk, DiskFile } from "./disk.ts";
import { temporaryName } from "./names.ts";
import { call, closeQuietly, type Steps } from "./steps.ts";

/** Returns the file, still open. After an error the file is closed. */
export function* makeFile(disk: Disk, name: string, bytes: Uint8Array): Steps<DiskFile> {
  const temporary = temporaryName(name, disk.lockNumber);
  const file = yield* call<DiskFile>((done) => disk.create(temporary, done));
  try {
    yield (done) => file.append(bytes, done);
    yield (done) => file.sync(done);
    yield (done) => disk.rename(temporary, name, done);
    yield (done) => disk.syncDirectory(done);
  } catch (error) {
    yield* closeQuietly(file);
    throw error;
  }
  return file;
}
