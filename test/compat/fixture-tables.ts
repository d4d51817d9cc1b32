// A user's machine with tables in the fixtures, from 0.6.0 on. It has a directory and a backup of its own, so that the
// others open with the built-in machines alone.
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import * as v from "valibot";
import type { Release } from "./release.ts";

/** Takes the API of a release, or the current one. */
export const ledgerOf = ({ defineMachine, command, query, MachineError, Table }) =>
  defineMachine({
    name: "ledger",
    version: 1,
    init: () => ({ names: new Table(), numbers: new Table(), pairs: new Table(), empty: new Table(), writes: 0 }),
    commands: {
      write: command(v.any(), (state, { table, rows, fails }) => {
        for (const [key, row] of rows)
          if (row === null) state[table].delete(key);
          else state[table].set(key, row);
        state.writes++;
        if (fails) throw new MachineError("ON_PURPOSE");
      }),
    },
    queries: {
      rows: query(v.string(), (state, table) => [...state[table]]),
      writes: query(v.undefined(), ({ writes }) => writes),
    },
  });

const ROW = { text: "grüße 🔒", bytes: Uint8Array.of(0, 255), map: new Map([[1n, new Date(5)]]) };

/** In the order of their keys. The numbers fill more than one slice of a snapshot. */
const ROWS = {
  names: ["", "a", "grüße", "🔒"].map((key) => [key, { ...ROW, long: key.repeat(200) }]),
  numbers: Array.from({ length: 400 }, (_, n) => [n / 2 - 10, ROW]),
  pairs: [["a"], ["a", -1], ["a", 2], ["b", 1]].map((key) => [key, true]),
  empty: [],
};

/** Leaves the node running, with the last two rows of each table in the log after its snapshot. */
export async function writeTables(release: Release, url: string, data: string, backup: string): Promise<void> {
  const machine = ledgerOf(release);
  const [storage, transport] = [release.fileStorage(data), release.webSocket()];
  const options = { id: "a", cluster: { a: url }, machines: [machine], snapshotEveryBytes: 16_000 };
  await release.startReplica({ ...options, storage, transport });
  const ledger = await release.connect({ cluster: [url], machine, transport });
  await ledger.write({ table: "names", rows: [["deleted", 1]] });
  for (const table of ["names", "pairs", "numbers"]) await ledger.write({ table, rows: ROWS[table].slice(0, -2) });
  while (!readdirSync(data).some((name) => /^snapshot-\d+$/.test(name))) await ledger.writes();
  for (const table of ["names", "pairs", "numbers"]) await ledger.write({ table, rows: ROWS[table].slice(-2) });
  await ledger.write({ table: "names", rows: [["deleted", null]] });
  await ledger.write({ table: "empty", rows: [["undone", 1]], fails: true }).catch(() => {});
  await checkTables(ledger);
  await promisify(execFile)(process.execPath, [release.cli, "snapshot", "save", backup, "--cluster", url]);
}

export async function checkTables(ledger): Promise<void> {
  for (const [table, rows] of Object.entries(ROWS)) assert.equal(await ledger.rows(table), rows);
  assert.is(await ledger.writes(), 8);
}
