/**
 * `viewstamp snapshot export`: writes the tables and keys of a backup into a new SQLite file.
 * @module
 */
import { dirname, resolve } from "node:path";
import type { DatabaseSync } from "node:sqlite";
import { chainOf } from "../../kernel/machine/definitions/chain.ts";
import { type Restorable, SnapshotRestoration } from "../../kernel/machine/snapshot.ts";
import { kernelMachine } from "../../kernel/machine/system.ts";
import { withoutSystem } from "../../kernel/protocol/machine-versions.ts";
import { StateRestoration } from "../../kernel/rsm/state/state-chunks.ts";
import { fileDisk } from "../../kernel/storage/file/disk.ts";
import { runAsync } from "../../kernel/storage/steps.ts";
import { systemOfServices } from "../../services/assembly/system.ts";
import type { Arguments } from "../arguments.ts";
import { exitCode } from "../exit-codes.ts";
import { interruptible } from "../interruption.ts";
import { type Backup, readBackupChunk } from "../offline/backup.ts";
import { viewstampText } from "../output/log-report.ts";
import { columns } from "../output/table.ts";
import type { Terminal } from "../output/terminal.ts";
import { KeySurvey } from "./key-survey.ts";
import { MachineExport } from "./machine-export.ts";
import { type ExportedTable, SqlTables } from "./sql-tables.ts";
import { checkUnused, writeDatabase } from "./sqlite-file.ts";

/** Progress is shown after this many further rows, or bytes of the backup. */
const PROGRESS_ROWS = 50_000;
const PROGRESS_BYTES = 32 << 20;

interface Exported {
  readonly tables: readonly ExportedTable[];
  readonly notExported: readonly string[];
}

/** Checks the options before the backup is read, and returns what exports it. */
export async function exporterOf(
  args: Arguments,
  terminal: Terminal,
): Promise<(backup: Backup, source: string) => Promise<number>> {
  const file = args.text("sqlite");
  await checkUnused(file);
  return async (backup, source) => {
    const { tables, notExported } = await interruptible((interrupted) =>
      writeDatabase(file, interrupted, (database, pause) => fill(database, backup, source, pause, terminal)),
    );
    const { clusterId, at } = backup.info;
    if (args.has("json")) terminal.data(JSON.stringify({ file, clusterId, at, tables, notExported }));
    else {
      terminal.data(`${file}: the state of cluster ${clusterId} at ${viewstampText(at)}`);
      const listed = tables.map(({ name, machine, table, rows }) => [
        name,
        `${rows}`,
        table === undefined ? "the keys" : `${machine}.${table}`,
      ]);
      for (const line of columns([["TABLE", "ROWS", "FROM"], ...listed])) terminal.data(line);
      for (const what of notExported) terminal.data(`not exported: ${what}`);
    }
    return exitCode.ok;
  };
}

async function fill(
  database: DatabaseSync,
  backup: Backup,
  source: string,
  pause: () => Promise<void>,
  terminal: Terminal,
): Promise<Exported> {
  const tables = new SqlTables(database);
  let shown = { rows: 0, bytes: 0 };
  const reached = (bytes: number): Promise<void> => {
    const { rows } = tables;
    if (rows - shown.rows >= PROGRESS_ROWS || bytes - shown.bytes >= PROGRESS_BYTES) {
      shown = { rows, bytes };
      terminal.message(
        `viewstamp: read ${Math.floor((100 * bytes) / backup.bytes)}% of the backup, wrote ${rows} rows`,
      );
    }
    return pause();
  };

  const survey = new KeySurvey();
  const { header, sessions } = await readState(backup, source, (name) => (name === "kv" ? survey : undefined), pause);
  const { store } = survey;
  const machines: MachineExport[] = [];
  const begin = (name: string): MachineExport => {
    machines.push(new MachineExport(name, tables, name === "kv" && store ? { store, now: header.time } : undefined));
    return machines.at(-1)!;
  };
  await readState(backup, source, begin, reached);
  const notExported = machines.flatMap((machine) => machine.omissions());
  return { tables: tables.finish(), notExported: sessions.size > 0 ? [...notExported, "the sessions"] : notExported };
}

/**
 * Passes the encoded values of each machine to what `begin` returns for it. This takes any version of any machine, but
 * no feature level that this release lacks, because that may change the formats.
 */
async function readState(
  backup: Backup,
  source: string,
  begin: (machine: string) => { take(value: Uint8Array): void } | undefined,
  reached: (bytes: number) => Promise<void>,
): Promise<ReturnType<StateRestoration["finish"]>> {
  const supported = [
    ...withoutSystem(backup.info.machines).map(({ name, version }) => ({ name, versions: [version] })),
    ...[kernelMachine(), systemOfServices()].map((one) => ({
      name: one.name,
      versions: chainOf(one).map(({ version }) => version),
    })),
  ];
  const machines = supported.map(({ name }): Restorable => {
    const restoration: Restorable["restoration"] = () => {
      const reader = begin(name);
      return { encodedChunk: (value) => reader?.take(value), chunk: () => {}, finish: () => ({}) };
    };
    return { name, restoration, replaceState: () => {} };
  });
  const state = new StateRestoration(new SnapshotRestoration(machines, { supported }, () => {}));
  const disk = fileDisk(dirname(resolve(source)));
  for (const [index, offset] of backup.offsets.entries()) {
    state.chunk(await runAsync(readBackupChunk(disk, backup, index)));
    await reached(offset);
  }
  const rest = state.finish();
  state.checkMachine();
  return rest;
}
