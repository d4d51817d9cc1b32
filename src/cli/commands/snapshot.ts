/**
 * `viewstamp snapshot`: saves, verifies, schedules, restores and exports backups.
 * @module
 */

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, sep } from "node:path";
import { replicated } from "../../kernel/machine/replicated.ts";
import { kernelMachine } from "../../kernel/machine/system.ts";
import { withoutSystem } from "../../kernel/protocol/machine-versions.ts";
import { CORE_DEFAULTS } from "../../kernel/protocol/options.ts";
import { Corruption } from "../../kernel/storage/errors.ts";
import { withSystem } from "../../services/assembly/machines.ts";
import type { Arguments } from "../arguments.ts";
import { compressionText } from "../backup/compression.ts";
import {
  backupSourceOf,
  type CopyState,
  runningState,
  saveToFile,
  saveToStream,
  sizeOf,
  taken,
  verifyFile,
} from "../backup/file.ts";
import { isS3, s3Options, s3StoreOf } from "../backup/s3.ts";
import { stoppedState } from "../backup/stopped.ts";
import { stoppedDirectory, withDirectory } from "../by-directory.ts";
import { type Command, jsonOption } from "../command.ts";
import { clientOptions, clusterOption, dataOption, timeoutOption } from "../connection.ts";
import { exitCode, UsageError } from "../exit-codes.ts";
import { exporterOf } from "../export/export.ts";
import { interruptible } from "../interruption.ts";
import { machineOption, machinesOf } from "../machine-option.ts";
import type { Backup } from "../offline/backup.ts";
import { viewstampText } from "../output/log-report.ts";
import type { Terminal } from "../output/terminal.ts";
import { existingDirectory } from "./log.ts";
import { restorerOf } from "./snapshot-restore.ts";
import { schedule, scheduleOptions } from "./snapshot-schedule.ts";

export const snapshot: Command = {
  name: "snapshot",
  summary: "Save, verify, schedule or export backups, or create a new cluster from one",
  positionals: ["save|verify|schedule|restore|export", "[FILE]"],
  expects: () => 2,
  options: clientOptions({
    cluster: {
      ...clusterOption,
      required: false,
      help: "save, schedule: node addresses; restore: every node of the new cluster, a=URL,b=URL,…",
    },
    stdout: {
      type: "boolean",
      help: "save: write the backup to standard output instead of FILE; a FILE of - does the same",
    },
    ...scheduleOptions,
    ...s3Options,
    data: {
      ...dataOption,
      help: "save: the directory of an application, running or stopped; schedule: of a running one; restore: the new directory, or for a cluster a=DIR,b=DIR,… (one is enough)",
    },
    machine: {
      ...machineOption,
      help: "save: the file of your own machines, if the directory is stopped; may be repeated",
    },
    "max-body-bytes": {
      type: "string",
      value: "N",
      help: "save: the value that a stopped node had, if not the default",
    },
    skip: {
      type: "string",
      value: "N",
      help:
        "restore: skip N log indexes so that fencing tokens are not reused " +
        "(default: 2^32 plus 1000 per second since the backup)",
    },
    sqlite: { type: "string", value: "FILE", help: "export: the new SQLite file" },
    "timeout-ms": timeoutOption,
    json: jsonOption,
  }),
  details: [
    "save copies the state from the primary while the cluster keeps serving. The backup includes every write that was " +
      "acknowledged before the command began. FILE must not exist; it appears once it is complete, with mode 0600.",
    "With --data DIR of a stopped node, save reads the files instead, whichever release wrote them, and changes none. " +
      "The copy of a cluster's member may be stale.",
    "verify reads all of FILE and checks every block. It needs no cluster. The exit code is 6 if FILE is corrupt " +
      "or compressed. verify, restore and export cannot read standard input.",
    "schedule takes a directory or s3://BUCKET/PREFIX in place of FILE, and runs until it is stopped. It saves, verifies " +
      "and stores a backup every --every-ms, then deletes all but the newest --keep of its own backups of this cluster. " +
      "Several processes with the same location elect one. It never restores.",
    "export writes each table of your machines, and the keys, from the backup FILE into a new SQLite file, and lists " +
      "what it leaves out. It needs neither a cluster nor your code. The new file appears once it is complete, with mode 0600.",
    "verify, restore and export also take s3://BUCKET/KEY. S3 needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.",
    "restore with --data DIR alone creates the directory of a single node, for open({ data: DIR }).",
    "restore creates a cluster with a new id, which refuses the old cluster's nodes and clients. Stop the old cluster " +
      "first. The nodes in --data start with the state; start the others with empty directories and they catch up. " +
      "Run restore only once, even for nodes on several machines, because each run creates a different cluster. " +
      "Restored sessions and their locks end when their TTL expires. The exit code is 6 if FILE is corrupt.",
    "If the old cluster required a secret, a restored node opens its port only with a secret or --allow-anonymous.",
    "Fencing tokens and session ids are derived from log indexes, so --skip must exceed the number of entries " +
      "committed since the backup. The default also covers an earlier restore of the same FILE, if that cluster " +
      "averaged fewer than 1000 entries per second. If it did not, or if the cluster that you replace was restored " +
      "from a newer backup, set N above that cluster's log index (see viewstamp status) minus the index of FILE.",
  ],
  run,
};

/** The options that only some actions take. */
const ACTIONS_OF: Readonly<Record<string, readonly string[]>> = {
  stdout: ["save"],
  machine: ["save"],
  "max-body-bytes": ["save"],
  "timeout-ms": ["save", "schedule"],
  data: ["save", "schedule", "restore"],
  skip: ["restore"],
  sqlite: ["export"],
  ...Object.fromEntries(Object.keys(scheduleOptions).map((name) => [name, ["schedule"]])),
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const [action = "", file] = args.positionals;
  for (const [name, actions] of Object.entries(ACTIONS_OF))
    if (args.hasFlag(name) && !actions.includes(action))
      throw new UsageError(`--${name} applies only to snapshot ${actions.join(" and ")}`);
  if (args.has("stdout") || (action === "save" && file === "-")) return await saveToOutput(args, terminal);
  if (file === undefined)
    throw new UsageError(`${action === "schedule" ? "DIR or s3://BUCKET/PREFIX" : "FILE"} is missing`);
  if (file === "") throw new UsageError("FILE is an empty string; give a file name");
  const s3Option = Object.keys(s3Options).find((name) => args.has(name));
  if (s3Option !== undefined && !isS3(file)) throw new UsageError(`--${s3Option} applies only to an s3:// address`);
  if (action === "save") return await save(file, args, terminal);
  if (action === "schedule") return await schedule(file, await withDirectory(args, terminal), terminal);
  if (action === "restore") return await withBackup(file, args, terminal, restorerOf(args, terminal));
  if (action === "export") return await withBackup(file, args, terminal, await exporterOf(args, terminal));
  return await withBackup(file, args, terminal, async (backup) => printVerified(file, backup, args, terminal));
}

async function sourceOf(args: Arguments, terminal: Terminal): Promise<CopyState> {
  const stopped = await stoppedDirectory(args);
  if (stopped === undefined) return runningState(backupSourceOf(await withDirectory(args, terminal)));
  const maxReplyBytes = args.integer("max-body-bytes", CORE_DEFAULTS.maxBodyBytes);
  const machine = replicated([...withSystem(await machinesOf(args, "all")), kernelMachine()], { maxReplyBytes });
  return await stoppedState(stopped, machine, (text) => terminal.message(`viewstamp: ${text}`));
}

async function save(file: string, args: Arguments, terminal: Terminal): Promise<number> {
  if (isS3(file)) throw new UsageError("snapshot save writes a local file; for S3 use snapshot schedule, or --stdout");
  if ((await sizeOf(file)) !== undefined) throw taken(file);
  if (file.endsWith("/") || file.endsWith(sep)) throw new UsageError(`${file} names a directory; give a file name`);
  await existingDirectory(dirname(file));
  const source = await sourceOf(args, terminal);
  const { at, chunks, clusterId } = await interruptible((interrupted) => saveToFile(file, source, interrupted));
  const bytes = await sizeOf(file);
  if (args.has("json")) terminal.data(JSON.stringify({ file, clusterId, at, chunks, bytes }));
  else terminal.data(`${file}: the state of cluster ${clusterId} at ${viewstampText(at)}, ${bytes} bytes`);
  return exitCode.ok;
}

async function saveToOutput(args: Arguments, terminal: Terminal): Promise<number> {
  if ((args.positionals[1] ?? "-") !== "-") throw new UsageError("give either FILE or --stdout");
  if (args.has("json"))
    throw new UsageError(`--json and ${args.has("stdout") ? "--stdout" : '"-"'} cannot be used together; remove one`);
  const { at, clusterId, bytes } = await saveToStream(terminal.binary(), await sourceOf(args, terminal));
  terminal.message(`viewstamp: wrote the state of cluster ${clusterId} at ${viewstampText(at)}, ${bytes} bytes`);
  return exitCode.ok;
}

/** Verifies a backup and passes it to `use`. An S3 object is downloaded to a temporary file first. */
async function withBackup(
  location: string,
  args: Arguments,
  terminal: Terminal,
  use: (backup: Backup, file: string) => Promise<number>,
): Promise<number> {
  const verifyAndUse = async (file: string): Promise<number> => {
    const backup = await verifyFile(file, location).catch(async (error: unknown) => {
      if (!(error instanceof Corruption)) throw error;
      const fault = (await compressionText(file)) ?? `corrupt: ${error.message}`;
      terminal.message(`viewstamp: ${location} is ${fault}`);
    });
    return backup ? await use(backup, file) : exitCode.corrupt;
  };
  if (location === "-") {
    if ((await sizeOf(location)) === undefined)
      throw new UsageError(
        "this command needs a file, and cannot read standard input; write the backup to a file first",
      );
    terminal.message('viewstamp: reading the file named "-", not standard input');
  }
  if (!isS3(location)) return await verifyAndUse(location);
  const [, folder, name] = /^(s3:\/\/.+)\/([^/]+)$/i.exec(location) ?? [];
  if (folder === undefined || name === undefined) throw new UsageError(`${location} must name one backup file`);
  const store = s3StoreOf(folder, args);
  const directory = await mkdtemp(join(tmpdir(), "viewstamp-"));
  const file = join(directory, "download");
  try {
    await interruptible((interrupted) => store.download(name, file, interrupted));
    return await verifyAndUse(file);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

function printVerified(file: string, { info, offsets, bytes }: Backup, args: Arguments, terminal: Terminal): number {
  const { clusterId, at, savedAt, machines } = info;
  const lines = [
    `${file}: ${terminal.dataStyle.green("sound")}, ${bytes} bytes`,
    `the state of cluster ${clusterId} at ${viewstampText(at)}, saved ${new Date(savedAt).toISOString()}`,
    `machines: ${withoutSystem(machines)
      .map(({ name, version }) => `${name} v${version}`)
      .join(", ")}`,
  ];
  const json = JSON.stringify({ file, ...info, chunks: offsets.length, bytes });
  for (const line of args.has("json") ? [json] : lines) terminal.data(line);
  return exitCode.ok;
}
