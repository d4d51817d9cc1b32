import { dirname, resolve, sep } from "node:path";
import { hideFromGit } from "../../hosting/host/directory.ts";
import { NO_ADDRESS, SINGLE_ID } from "../../hosting/host/placement.ts";
import type { Member } from "../../kernel/protocol/view.ts";
import type { DiskReader } from "../../kernel/storage/disk.ts";
import { fileDisk } from "../../kernel/storage/file/disk.ts";
import type { Arguments } from "../arguments.ts";
import { namedNodesOf } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { interruptible } from "../interruption.ts";
import { checkSkip, createDirectories, emptyDirectory, newClusterId, newIncarnation, skipSince } from "../new-data.ts";
import { type Backup, readBackupChunk } from "../offline/backup.ts";
import { clusterFromBackup, type NewCluster, type SavedState } from "../offline/new-cluster.ts";
import { viewstampText } from "../output/log-report.ts";
import type { Terminal } from "../output/terminal.ts";

/**
 * Checks the options, and returns the function that restores a verified backup file.
 * @throws {UsageError}
 */
export function restorerOf(args: Arguments, terminal: Terminal): (backup: Backup, file: string) => Promise<number> {
  if (!args.hasFlag("data")) throw new UsageError("--data is missing; give the directory to create");
  const data = args.text("data");
  const isSingle = !args.hasFlag("cluster") && !/^\s*[\w.-]+=/.test(data);
  const urls = isSingle ? { [SINGLE_ID]: NO_ADDRESS } : namedNodesOf(args);
  const named = isSingle ? [[SINGLE_ID, data] as const] : directoriesOf(data, urls);
  return (backup, file) => restore(backup, fileDisk(dirname(resolve(file))), urls, named, args, terminal);
}

async function restore(
  backup: Backup,
  disk: DiskReader,
  urls: Readonly<Record<string, string>>,
  named: readonly (readonly [id: string, directory: string])[],
  args: Arguments,
  terminal: Terminal,
): Promise<number> {
  const { at, savedAt } = backup.info;
  const skip = args.integer("skip", skipSince(savedAt));
  checkSkip(at.seqno, skip);
  const directories: [id: string, directory: string][] = [];
  for (const [id, directory] of named) directories.push([id, await emptyDirectory(directory)]);
  checkApart(directories);
  const members = directories.map(([id]): Member => ({ id, incarnation: newIncarnation(), url: urls[id]! }));
  const { isSecured } = backup;
  const cluster = { ...clusterFromBackup(newClusterId(), savedState(disk, backup), members, skip), isSecured };
  const wanted = directories.map(([, directory], index) => ({ directory, member: members[index]! }));
  await interruptible((interrupted) => createDirectories(cluster, wanted, interrupted));
  for (const { directory, member } of wanted) if (member.url === NO_ADDRESS) await hideFromGit(directory);
  return printRestored(cluster, backup, directories, Object.keys(urls), args, terminal);
}

function savedState(disk: DiskReader, backup: Backup): SavedState {
  return {
    at: backup.info.at,
    machines: backup.info.machines,
    count: backup.offsets.length,
    chunk: (index) => readBackupChunk(disk, backup, index),
  };
}

function printRestored(
  { clusterId, snapshot: moved }: NewCluster,
  { info, isSecured }: Backup,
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
  if (isSecured) terminal.data("the old cluster required a secret, so start the new one with a secret too");
  const others = ids.filter((id) => !directories.some(([one]) => one === id));
  if (others.length > 0)
    terminal.data(`start ${others.join(" ")} with empty directories, and keep their old ones elsewhere`);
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
