/**
 * Reads the machines' tables as JSON text, for `viewstamp tables` and the dashboard.
 * @module
 */
import type { TableInfo, TablePage } from "../../machine/tables/listing.ts";
import { decodeValue, STATE_DEPTH } from "../../protocol/codec/values.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { SYSTEM_MACHINE } from "../../protocol/machine-versions.ts";
import { fromJson, parseJson, toJson } from "../http/json.ts";

export type Ask = (machine: string, query: string, input: unknown) => Promise<unknown>;

export interface RowSearch {
  /** The first key as an operator types it; empty for the beginning. */
  readonly from: string;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
}

export interface RowText {
  readonly key: string;
  readonly bytes: number;
  /** Absent if the row is too large for a reply. */
  readonly row: string | undefined;
}

export async function listTables(ask: Ask): Promise<TableInfo[]> {
  return (await ask(SYSTEM_MACHINE, "tables", undefined)) as TableInfo[];
}

export interface RowPage {
  readonly rows: readonly RowText[];
  readonly next: string | undefined;
  /** True if this first page starts past `from`, because no key equals `from` or has it as a prefix. */
  readonly isPastKey: boolean;
  readonly isIndex: boolean;
}

export async function readRows(ask: Ask, listed: TableInfo, search: RowSearch): Promise<RowPage> {
  const { machine, table, keyType, isIndex = false } = listed;
  const read = async (position: object): Promise<TablePage> =>
    (await ask(SYSTEM_MACHINE, "rows", { machine, table, ...position })) as TablePage;
  const after = keyOf(search.after ?? "", keyType);
  const typed = after === undefined ? search.from : "";
  const isOnePart = keyType === "object" && typed !== "" && !typed.startsWith("[");
  const from = isOnePart ? [partOf(typed, (await read({})).entries[0]?.key)] : keyOf(typed, keyType);
  const { entries, hasMore } = await read({ from, after });
  const rows = entries.map(({ key, bytes, row }) => ({
    key: text(key),
    bytes,
    row: row && text(decodeValue(row, STATE_DEPTH)),
  }));
  const isPastKey = from !== undefined && entries.length > 0 && !isFoundBy(from, entries[0]!.key);
  return { rows, next: hasMore ? rows.at(-1)?.key : undefined, isPastKey, isIndex };
}

function text(value: unknown): string {
  return JSON.stringify(toJson(value));
}

/** True if `key` equals `from` or starts with its parts. The key of an index entry is `[parts, key]`. */
function isFoundBy(from: unknown, key: unknown): boolean {
  if (!Array.isArray(from)) return from === key;
  const begins = (parts: unknown): boolean => Array.isArray(parts) && text(parts.slice(0, from.length)) === text(from);
  return begins(key) || begins((key as unknown[])[0]);
}

/** Parses the first part of a composite key. Digits become a string or a number, to match the key `sample`. */
function partOf(typed: string, sample: unknown): unknown {
  const mayBeJson = /^(["{]|-?\d+(\.\d+)?(e[+-]?\d+)?$)/i.test(typed);
  return mayBeJson ? keyOf(typed, typeof [sample].flat(2)[0]) : typed;
}

/** Parses a key as JSON, but a string needs no quotes and a bigint no tag. An empty table has no `keyType`. */
function keyOf(text: string, keyType: string): unknown {
  if (text === "" || keyType === "undefined") return undefined;
  if (keyType === "string" && !text.startsWith('"')) return text;
  try {
    return keyType === "bigint" && /^-?\d+$/.test(text) ? fromJson({ $bigint: text }) : parseJson(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const example = { string: '"ada"', object: '["ada", 7]' }[keyType] ?? "7";
    throw new ViewstampError("InvalidInput", `write a key of this table as JSON, such as ${example}`);
  }
}
