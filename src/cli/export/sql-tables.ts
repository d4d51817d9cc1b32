/**
 * The tables and columns of an export (docs/reference/cli.md#snapshot-export). The usual columns suit SQL. Where they
 * cannot tell two values apart, a column `exact_…` has the value as JSON.
 * @module
 */
import type { DatabaseSync, SQLInputValue, StatementSync } from "node:sqlite";
import { toJson } from "../../kernel/client/http/json.ts";
import type { Key, KeyPart } from "../../kernel/machine/tables/keys.ts";
import type { KvEntry } from "../../services/kv/values.ts";

const CATALOG = "viewstamp_tables";
/** SQLite allows 2,000 columns, and a key may have more parts. */
const MAX_KEY_COLUMNS = 100;

/** The values of one row, by column. */
export type Cells = Record<string, SQLInputValue>;

export interface ExportedTable {
  /** Its name in SQLite. */
  readonly name: string;
  readonly machine: string;
  /** The field of the machine's state; absent for the keys. */
  readonly table: string | undefined;
  readonly rows: number;
}

export function rowCells(key: Key, row: unknown): Cells {
  const cells = keyCells(key);
  const exact = exactJson(row);
  // `->>` must give NULL for a field that is `undefined`, or SQL would count it as a value.
  cells["row"] = exact.includes('"$undefined"') ? JSON.stringify(toJson(row, "result")) : exact;
  if (cells["row"] !== exact) cells["exact_row"] = exact;
  return cells;
}

export function entryCells({ key, value, version }: KvEntry): Cells {
  const isText = typeof value === "string";
  const cells: Cells = { ...keyCells(key), value: isText ? value.toWellFormed() : value, version: BigInt(version) };
  if (isText && !value.isWellFormed()) cells["exact_value"] = exactJson(value);
  return cells;
}

function keyCells(key: Key): Cells {
  const cells: Cells = {};
  if (typeof key !== "object") cells["key"] = cellOf(key);
  else for (const [at, part] of key.slice(0, MAX_KEY_COLUMNS).entries()) cells[`key${at + 1}`] = cellOf(part);
  const isExact = typeof key === "object" ? key.length <= MAX_KEY_COLUMNS && key.every(isExactPart) : isExactPart(key);
  if (!isExact) cells["exact_key"] = exactJson(key);
  return cells;
}

/** SQLite has no lone surrogates, and its integers stand for numbers. */
function isExactPart(part: KeyPart): boolean {
  return typeof part === "number" || (typeof part === "string" && part.isWellFormed());
}

/** `node:sqlite` stores a bigint as an integer, and any number as a real. */
function cellOf(part: KeyPart): SQLInputValue {
  if (typeof part === "string") return part.toWellFormed();
  if (typeof part === "number") return Number.isSafeInteger(part) ? BigInt(part) : part;
  return BigInt.asIntN(64, part) === part ? part : `${part}`;
}

function exactJson(value: unknown): string {
  return JSON.stringify(toJson(value, "input"));
}

export class SqlTables {
  readonly #database: DatabaseSync;
  readonly #tables: SqlTable[] = [];
  /** In lower case, because SQLite ignores the case of names. */
  readonly #names: Set<string> = new Set([CATALOG]);

  constructor(database: DatabaseSync) {
    this.#database = database;
  }

  get rows(): number {
    return this.#tables.reduce((sum, { rows }) => sum + rows, 0);
  }

  /** The name in SQLite has only characters that need no quotes, so no name of a user's ever becomes SQL. */
  add(machine: string, table: string | undefined): SqlTable {
    const wanted = (table === undefined ? machine : `${machine}_${table}`)
      .replace(/[^\p{L}\p{M}\p{N}_]/gu, "_")
      .replace(/^(?=sqlite_)/i, "_");
    let name = wanted;
    for (let count = 2; this.#names.has(name.toLowerCase()); count++) name = `${wanted}_${count}`;
    this.#names.add(name.toLowerCase());
    this.#tables.push(new SqlTable(this.#database, name, machine, table));
    return this.#tables.at(-1)!;
  }

  /** Writes the list of the tables, and returns it. */
  finish(): ExportedTable[] {
    const catalog = new SqlTable(this.#database, CATALOG, "", undefined);
    const tables = this.#tables.map((one) => one.finish());
    catalog.create(["name", "machine", "field", "rows"]);
    for (const { name, machine, table, rows } of tables) {
      const exact = table?.isWellFormed() === false && { exact_field: exactJson(table) };
      catalog.insert({ name, machine, field: table?.toWellFormed() ?? null, rows: BigInt(rows), ...exact });
    }
    return tables;
  }
}

/** Gets each column with the first row that needs it. Columns have no type, so SQLite converts no value. */
export class SqlTable {
  rows = 0;
  readonly #database: DatabaseSync;
  readonly #about: Omit<ExportedTable, "rows">;
  readonly #columns: string[] = [];
  #insert: StatementSync | undefined;

  constructor(database: DatabaseSync, name: string, machine: string, table: string | undefined) {
    this.#database = database;
    this.#about = { name, machine, table };
  }

  insert(cells: Cells): void {
    if (this.#insert === undefined) this.create(Object.keys(cells));
    for (const column in cells) {
      if (this.#columns.includes(column)) continue;
      this.#database.exec(`ALTER TABLE "${this.#about.name}" ADD COLUMN "${column}"`);
      this.#prepare([column]);
    }
    this.#insert!.run(...this.#columns.map((column) => cells[column] ?? null));
    this.rows++;
  }

  create(columns: readonly string[]): void {
    this.#database.exec(`CREATE TABLE "${this.#about.name}" (${columns.map((column) => `"${column}"`).join(", ")})`);
    this.#prepare(columns);
  }

  finish(): ExportedTable {
    if (this.#insert === undefined)
      this.create(this.#about.table === undefined ? ["key", "value", "version"] : ["key", "row"]);
    return { ...this.#about, rows: this.rows };
  }

  #prepare(added: readonly string[]): void {
    this.#columns.push(...added);
    const places = this.#columns.map(() => "?").join(", ");
    this.#insert = this.#database.prepare(`INSERT INTO "${this.#about.name}" VALUES (${places})`);
  }
}
