// The data that the tests of upgrades begin with, and the commands of a built release.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { loadArchive, unpack } from "./archive.ts";
import { listOf, RELEASES, type ReleaseName } from "./release.ts";

export const backupOf = (name: ReleaseName): string => join(RELEASES[name].fixture, "state.backup");

export const recordingOf = (name: string): string => join(import.meta.dirname, `directories/${name}.br`);

/** Until the result is disposed of, `Date.now` goes on from `laterMs` after the recording, so that nothing expires. */
export function unpackRecording(name: string, folder: string, laterMs = 0): Disposable {
  const { files, writtenAt } = loadArchive(recordingOf(name));
  unpack(files, folder);
  return shiftDate(writtenAt + laterMs - Date.now());
}

export function shiftDate(ms: number): Disposable {
  const { now } = Date;
  Date.now = () => now() + ms;
  return { [Symbol.dispose]: () => void (Date.now = now) };
}

/** Resolves to the output, and fails unless the command exits with 0. */
export const runCli = async (cli: string, ...args: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [cli, ...args])).stdout;

/** Gives each node a directory in `folder`, named after its id. */
export function restore(cli: string, backup: string, urls: Record<string, string>, folder: string): Promise<string> {
  const data = Object.fromEntries(Object.keys(urls).map((id) => [id, join(folder, id)]));
  return runCli(cli, "snapshot", "restore", backup, "--cluster", listOf(urls), "--data", listOf(data));
}
