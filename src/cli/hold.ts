/**
 * A data directory in the hands of a tool: no node starts on it meanwhile.
 * @module
 */
import { fileDisk } from "../storage/file/disk.ts";
import { done } from "./promised.ts";

/**
 * Holds the directory's lock during the work, or until that lets it go.
 * @throws {ViewstampError} `DataInUse`, also from `letGo`, if another process has it
 */
export async function holding<T>(directory: string, work: (letGo: () => Promise<void>) => Promise<T>): Promise<T> {
  const disk = fileDisk(directory);
  let lost: Error | undefined;
  await done((locked) =>
    disk.lock(locked, (error) => {
      lost = error;
    }),
  );
  const release = (): Promise<void> => done((released) => disk.unlock(released));
  try {
    return await work(async () => {
      if (lost !== undefined) throw lost;
      await release();
    });
  } finally {
    await release();
  }
}
