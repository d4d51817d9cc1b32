// Exports a backup, and reads the SQLite file back as the manual describes it.
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import * as assert from "uvu/assert";
import { parseJson } from "../../src/kernel/client/http/json.ts";
import type { Loose } from "../services/jobs/support.ts";
import { folder, viewstamp } from "./support.ts";

export async function exported(backup: string) {
  const file = join(folder, `${randomUUID()}.db`);
  const { code, out, err } = await viewstamp("snapshot", "export", backup, "--sqlite", file, "--json");
  assert.is(code, 0, err);
  const { notExported } = JSON.parse(out);
  const tables = select(file, "SELECT * FROM viewstamp_tables").map((one) => ({
    ...one,
    field: exactly(one, "field"),
    records: select(file, `SELECT * FROM ${one.name}`),
  }));
  for (const { rows, records } of tables) assert.is(records.length, rows);
  const recordsOf = (machine, field) => tables.find((one) => one.machine === machine && one.field === field).records;
  return {
    file,
    notExported,
    err,
    tables,
    rowsOf: (machine: string, field: string) =>
      recordsOf(machine, field).map((record) => [keyOf(record), parseJson(record.exact_row ?? record.row)]),
    keys: () =>
      recordsOf("kv", null).map((one) => ({ key: keyOf(one), value: exactly(one, "value"), version: one.version })),
  };
}

/** Deno ends a text at a NUL, and `node:sqlite` refuses a large integer, so neither is read in the usual way. */
export function select(file: string, sql: string): Loose[] {
  const database = new DatabaseSync(file, { readOnly: true });
  try {
    const names = database
      .prepare(sql)
      .columns()
      .map(({ name }) => name);
    const cells = names.map(
      (name, at) => `iif(typeof("${name}") = 'text', json_quote("${name}"), "${name}") AS c${at}`,
    );
    const statement = database.prepare(`SELECT ${cells.join(", ")} FROM (${sql})`);
    statement.setReadBigInts(true);
    const plain = (cell) =>
      typeof cell === "string" ? JSON.parse(cell) : typeof cell === "bigint" ? Number(cell) : cell;
    return statement.all().map((row) => Object.fromEntries(names.map((name, at) => [name, plain(row[`c${at}`])])));
  } finally {
    database.close();
  }
}

function exactly(record: Loose, column: string): Loose {
  return record[`exact_${column}`] ? parseJson(record[`exact_${column}`]) : record[column];
}

function keyOf(record: Loose): unknown {
  if (record.exact_key || "key" in record) return exactly(record, "key");
  const parts = [];
  while ((record[`key${parts.length + 1}`] ?? null) !== null) parts.push(record[`key${parts.length + 1}`]);
  return parts;
}
