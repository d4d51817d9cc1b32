/**
 * Answers an operator's queries about the machines' tables. They are addressed to the system machine, and so need the
 * admin right. They change nothing, so any node that knows them answers, whatever the feature level.
 * @module
 */
import * as v from "valibot";
import { type Call, encodeAnswer, encodeReply } from "../protocol/calls.ts";
import { encodeValue, STATE_DEPTH } from "../protocol/codec/values.ts";
import { SYSTEM_MACHINE } from "../protocol/machine-versions.ts";
import type { MachineRunner } from "./runner.ts";
import { rowsOf } from "./table.ts";
import { type Key, type Rows, unpack } from "./table-rows.ts";
import { TableState } from "./table-state.ts";

const MAX_PAGE_ROWS = 100;
/** More than the encoding of a page, or of an entry, takes besides keys and rows. */
const FRAMING_BYTES = 64;

export interface TableInfo {
  readonly machine: string;
  readonly table: string;
  readonly rows: number;
  /** The memory that the quota counts. */
  readonly bytes: number;
  /** The `typeof` of its keys. */
  readonly keyType: string;
}

export interface TablePage {
  /** A row is encoded, because it may be nested deeper than a reply. It is absent if it is too large for one. */
  readonly entries: readonly { readonly key: Key; readonly bytes: number; readonly row?: Uint8Array }[];
  readonly hasMore: boolean;
}

/** `undefined` for any other call. */
export function answerAboutTables(
  call: Call,
  runners: readonly MachineRunner[],
  maxBytes: number,
): Uint8Array | undefined {
  if (call.machine !== SYSTEM_MACHINE || (call.name !== "tables" && call.name !== "rows")) return undefined;
  const tables = runners.flatMap(({ name: machine, state }) =>
    state instanceof TableState
      ? state.names.map((table) => ({ machine, table, rows: rowsOf(state.view()[table])! }))
      : [],
  );
  try {
    const answer = encodeAnswer(call.name === "tables" ? tables.map(infoOf) : pageOf(tables, call.input, maxBytes));
    if (answer.length <= maxBytes) return answer;
    throw new RangeError(`a key, or the list of tables, does not fit in ${maxBytes} bytes (maxBodyBytes)`);
  } catch (error) {
    return encodeReply({ type: "failed", code: "InvalidInput", text: (error as Error).message.slice(0, 200) });
  }
}

type NamedRows = Pick<TableInfo, "machine" | "table"> & { readonly rows: Rows };

function infoOf({ rows, ...names }: NamedRows): TableInfo {
  const [first] = rows.scan("entries", undefined);
  return { ...names, rows: rows.size, bytes: rows.bytes, keyType: typeof first?.[0] };
}

/** Starts at the key `from`, or just after the key `after`. The table checks those keys. */
function pageOf(tables: readonly NamedRows[], input: unknown, maxBytes: number): TablePage {
  const key = v.optional(v.any());
  const schema = v.object({ machine: v.string(), table: v.string(), from: key, after: key });
  const { machine, table, from, after } = v.parse(schema, input);
  const rows = tables.find((one) => one.machine === machine && one.table === table)?.rows;
  if (rows === undefined) throw new RangeError("the table does not exist");
  const scan = rows.scan("entries", after ?? from);
  if (after !== undefined && rows.get(after) !== undefined) scan.next();
  const entries: TablePage["entries"][number][] = [];
  let left = maxBytes - FRAMING_BYTES;
  for (const [key, row] of scan) {
    const keyBytes = encodeValue(key).length + FRAMING_BYTES;
    const isShown = keyBytes + row.length <= maxBytes - FRAMING_BYTES;
    left -= keyBytes + (isShown ? row.length : 0);
    if (entries.length === MAX_PAGE_ROWS || (left < 0 && entries.length > 0)) return { entries, hasMore: true };
    entries.push({ key, bytes: row.length, ...(isShown && { row: encodeValue(unpack(row), STATE_DEPTH) }) });
  }
  return { entries, hasMore: false };
}
