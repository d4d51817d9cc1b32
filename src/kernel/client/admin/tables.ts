/**
 * Reads the machines' tables as JSON text, for `viewstamp tables` and the dashboard.
 * @module
 */
import type { TableInfo, TablePage } from "../../machine/table-listing.ts";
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

export async function readRows(
  ask: Ask,
  { machine, table, keyType }: TableInfo,
  { from, after }: RowSearch,
): Promise<{ rows: RowText[]; next: string | undefined }> {
  const input = { machine, table, from: keyOf(from, keyType), after: keyOf(after ?? "", keyType) };
  const { entries, hasMore } = (await ask(SYSTEM_MACHINE, "rows", input)) as TablePage;
  const text = (value: unknown): string => JSON.stringify(toJson(value));
  const rows = entries.map(({ key, bytes, row }) => ({
    key: text(key),
    bytes,
    row: row && text(decodeValue(row, STATE_DEPTH)),
  }));
  return { rows, next: hasMore ? rows.at(-1)?.key : undefined };
}

/** A key is JSON, but a string needs no quotes and a bigint no tag. An empty table has no type of key. */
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
