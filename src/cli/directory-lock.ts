/**
 * Locks a data directory for an offline command, so that no node starts on it meanwhile.
 * @module
 */

import { fileDisk } from "../kernel/storage/file/disk.ts";
import { callAsync } from "../kernel/storage/steps.ts";

/**
 * Holds the directory's lock until `work` ends or calls `unlock`.
 * @throws {ViewstampError} `DataInUse` if another process has the lock; `unlock` throws it if the lock was lost
 */
export async function withDirectoryLock<T>(
  directory: string,
  work: (unlock: () => Promise<void>) => Promise<T>,
): Promise<T> {
  const disk = fileDisk(directory);
  let lost: Error | undefined;
  await callAsync((locked) =>
    disk.lock(locked, (error) => {
      lost = error;
    }),
  );
  const release = (): Promise<void> => callAsync((released) => disk.unlock(released));
  try {
    return await work(async () => {
      if (lost !== undefined) throw lost;
      await release();
    });
  } finally {
    await release();
  }
}
