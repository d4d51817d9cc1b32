/**
 * `viewstamp snapshot save` and `restore`: the whole state of a cluster as a file, and a new cluster from it.
 * @module
 */

import { stat } from "node:fs/promises";
import { basename, dirname, resolve, sep } from "node:path";
import { type CopiedState, copyState } from "../../client/admin/backup.ts";
import { systemEnvironment } from "../../entry/environment.ts";
import { type Backup, BackupWriter, readBackup, readBackupChunk } from "../../offline/backup.ts";
import { clusterFromBackup, type NewCluster, type SavedState } from "../../offline/new-cluster.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { Done } from "../../protocol/storage.ts";
import type { Member } from "../../protocol/view.ts";
import type { DiskReader } from "../../storage/disk.ts";
import { asStorageError, Corruption, OtherKind } from "../../storage/errors.ts";
import { fileDisk } from "../../storage/file/disk.ts";
import type { Arguments } from "../arguments.ts";
import { type Command, jsonOption } from "../command.ts";
import { accessOf, clientOptions, clusterOption, namedNodesOf, timeoutOf, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { interruptible } from "../interruption.ts";
import { checkSkip, createDirectories, emptyDirectory, newClusterId, newIncarnation, skipSince } from "../new-data.ts";
import { viewstampText } from "../output/log-report.ts";
import type { Terminal } from "../output/terminal.ts";
import { done, got } from "../promisify.ts";
import { existingDirectory } from "./log.ts";

export const snapshot: Command = {
  name: "snapshot",
  summary: "Save a running cluster's state to a backup file, or create a new cluster from one",
  positionals: ["save|restore", "FILE"],
  options: clientOptions({
    cluster: { ...clusterOption, help: "save: node addresses; restore: every node of the new cluster, a=URL,b=URL,…" },
    data: { type: "string", value: "LIST", help: "restore: the new data directories, a=DIR,b=DIR,…; one is enough" },
    skip: {
      type: "string",
      value: "N",
      help:
        "restore: skip N log indexes so that fencing tokens are not reused " +
        "(default: 2^32 plus 1000 per second since the backup)",
    },
    "timeout-ms": timeoutOption,
    json: jsonOption,
  }),
  details: [
    "save copies the state from the primary while the cluster keeps serving. The backup includes every write that was " +
      "acknowledged before the command began. FILE must not exist; it appears once it is complete, with mode 0600.",
    "restore creates a cluster with a new id, which refuses the old cluster's nodes and clients. Stop the old cluster " +
      "first. The nodes in --data start with the state; start the others with empty directories and they catch up. " +
      "Run restore only once, even for nodes on several machines, because each run creates a different cluster. " +
      "Restored sessions and their locks end when their TTL expires. The exit code is 6 if FILE is corrupt.",
    "Fencing tokens and session ids are derived from log indexes, so --skip must exceed the number of entries " +
      "committed since the backup. The default also covers an earlier restore of the same FILE, if that cluster " +
      "averaged fewer than 1000 entries per second. If it did not, or if the cluster that you replace was restored " +
      "from a newer backup, set N above that cluster's log index (see viewstamp status) minus the index of FILE.",
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const [action, file = ""] = args.positionals;
  if (file === "") throw new UsageError("FILE is an empty string; give a file name");
  return await (action === "save" ? save : restore)(file, args, terminal);
}

async function save(file: string, args: Arguments, terminal: Terminal): Promise<number> {
  for (const name of ["data", "skip"])
    if (args.has(name)) throw new UsageError(`--${name} applies only to snapshot restore`);
  if ((await sizeOf(file)) !== undefined) throw new UsageError(`${file} already exists; choose another name`);
  if (file.endsWith("/") || file.endsWith(sep)) throw new UsageError(`${file} names a directory; give a file name`);
  await existingDirectory(dirname(file));
  const { at, chunks, clusterId } = await interruptible((interrupted) => saveTo(file, args, interrupted));
  const bytes = await sizeOf(file);
  if (args.has("json")) terminal.data(JSON.stringify({ file, clusterId, at, chunks, bytes }));
  else terminal.data(`${file}: the state of cluster ${clusterId} at ${viewstampText(at)}, ${bytes} bytes`);
  return exitCode.ok;
}

async function saveTo(file: string, args: Arguments, interrupted: AbortSignal): Promise<CopiedState> {
  const savedAt = Date.now();
  const writer = new BackupWriter(fileDisk(dirname(resolve(file))), basename(file), systemEnvironment.randomId());
  const written = (part: (done: Done) => void): Promise<void> =>
    done(part).catch((error: unknown) => {
      throw asStorageError(error, file);
    });
  let taking: Promise<void> = Promise.resolve();
  const take = (chunk: Uint8Array): Promise<void> => {
    taking = written((taken) => writer.chunk(chunk, taken));
    return taking;
  };
  try {
    await written((begun) => writer.begin(begun));
    const copied = await copyState({
      ...accessOf(args),
      environment: systemEnvironment,
      timeoutMs: timeoutOf(args),
      take,
      signal: interrupted,
    });
    const { at, clusterId, machines } = copied;
    await written((finished) => writer.finish({ clusterId, at, savedAt, machines }, finished));
    return copied;
  } catch (error) {
    // Report the first error, not those of the clean-up. The last write must finish before the file is closed.
    await taking.catch(() => {});
    await done((abandoned) => writer.abandon(abandoned)).catch(() => {});
    throw error;
  }
}

async function restore(file: string, args: Arguments, terminal: Terminal): Promise<number> {
  if (args.has("timeout-ms")) throw new UsageError("--timeout-ms applies only to snapshot save");
  const urls = namedNodesOf(args);
  const named = directoriesOf(args.text("data"), urls);
  const bytes = await sizeOf(file);
  if (bytes === undefined) throw new UsageError(`there is no file ${file}`);
  const disk = fileDisk(dirname(resolve(file)));
  const backup = await got<Backup>((read) => readBackup(disk, basename(file), bytes, read)).catch((error: unknown) => {
    if (error instanceof OtherKind) throw new ViewstampError("InvalidInput", whatElse(file, error.kind));
    if (!(error instanceof Corruption)) throw asStorageError(error, file);
    terminal.message(`viewstamp: ${file} is corrupt: ${error.message}`);
    return undefined;
  });
  if (backup === undefined) return exitCode.damaged;
  const { at, savedAt } = backup.info;
  const skip = args.integer("skip", skipSince(savedAt));
  checkSkip(at.seqno, skip);
  const directories: [id: string, directory: string][] = [];
  for (const [id, directory] of named) directories.push([id, await emptyDirectory(directory)]);
  checkApart(directories);
  const members = directories.map(([id]): Member => ({ id, incarnation: newIncarnation(), url: urls[id]! }));
  const cluster = clusterFromBackup(newClusterId(), savedState(disk, backup), members, skip);
  const wanted = directories.map(([, directory], index) => ({ directory, member: members[index]! }));
  await interruptible((interrupted) => createDirectories(cluster, wanted, interrupted));
  return printRestored(cluster, backup, directories, Object.keys(urls), args, terminal);
}

function savedState(disk: DiskReader, backup: Backup): SavedState {
  return {
    at: backup.info.at,
    machines: backup.info.machines,
    count: backup.offsets.length,
    chunk: (index, read) => readBackupChunk(disk, backup, index, read),
  };
}

function printRestored(
  { clusterId, snapshot: moved }: NewCluster,
  { info }: Backup,
  directories: readonly (readonly [id: string, directory: string])[],
  ids: readonly string[],
  args: Arguments,
  terminal: Terminal,
): number {
  const at = moved!.at;
  if (args.has("json")) {
    terminal.data(JSON.stringify({ clusterId, of: info, at, data: Object.fromEntries(directories) }));
    return exitCode.ok;
  }
  const saved = new Date(info.savedAt).toISOString();
  terminal.data(
    `cluster ${clusterId}: the state of cluster ${info.clusterId} at ${viewstampText(info.at)}, saved ${saved}`,
  );
  terminal.data(`the log continues at ${viewstampText(at)}`);
  for (const [id, directory] of directories) terminal.data(`${id}: ${directory}`);
  const others = ids.filter((id) => !directories.some(([one]) => one === id));
  if (others.length > 0) terminal.data(`start ${others.join(" ")} with empty directories`);
  return exitCode.ok;
}

function directoriesOf(list: string, urls: Readonly<Record<string, string>>): [id: string, directory: string][] {
  const directories = list.split(",").map((part): [string, string] => {
    const [, id = "", directory = ""] = /^([^=]+)=(.+)$/.exec(part.trim()) ?? [];
    if (id === "") throw new UsageError(`--data has "${part}"; write each entry as ID=DIR`);
    if (!Object.hasOwn(urls, id)) throw new UsageError(`--data names node ${id}, which is not in --cluster`);
    return [id, directory];
  });
  const twice = directories.find(([id, directory], index) =>
    directories.slice(0, index).some((one) => one[0] === id || resolve(one[1]) === resolve(directory)),
  );
  if (twice !== undefined) throw new UsageError(`--data names ${twice[0]} or its directory twice`);
  return directories;
}

function whatElse(file: string, kind: string): string {
  return `${file} is a ${kind} file from a data directory, not a backup from "viewstamp snapshot save"`;
}

/**
 * Each directory is renamed separately, so they must not nest.
 * @throws {UsageError}
 */
function checkApart(directories: readonly (readonly [id: string, directory: string])[]): void {
  for (const [index, [id, inner]] of directories.entries()) {
    const isAround = (outer: string): boolean => inner === outer || inner.startsWith(outer + sep);
    const around = directories.find((one, at) => at !== index && isAround(one[1]));
    if (around !== undefined) throw new UsageError(`the directory of ${id} is inside the directory of ${around[0]}`);
  }
}

async function sizeOf(file: string): Promise<number | undefined> {
  const found = await stat(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT" || error.code === "ENOTDIR") return undefined;
    throw error;
  });
  if (found !== undefined && !found.isFile()) throw new ViewstampError("InvalidInput", `${file} is not a regular file`);
  return found?.size;
}
