/**
 * Answers the queries `tables` and `rows`, with which the CLI and the dashboard browse the machines' tables. Both
 * belong to the internal machine `~system`, and so need the admin right. They change nothing, so a node can answer them
 * without waiting for a cluster-wide upgrade.
 * @module
 */
import * as v from "valibot";
import { type Call, encodeAnswer, encodeReply } from "../../protocol/calls.ts";
import { encodeValue, STATE_DEPTH } from "../../protocol/codec/values.ts";
import { SYSTEM_MACHINE } from "../../protocol/machine-versions.ts";
import { indexesIfHoles } from "../../util/holes.ts";
import { entryOf, keyIn, partsIn } from "../indexes/table-index.ts";
import { deepCopy, kindOf } from "../plain/data.ts";
import type { MachineRunner } from "../runner.ts";
import { checkKey, type Key, type KeyPart } from "./keys.ts";
import { type Packed, type Rows, unpack } from "./rows.ts";
import { fullName, TableState } from "./table-state.ts";

const MAX_PAGE_ROWS = 100;
/** An upper bound on the encoding overhead of a page, and of each entry. */
const FRAMING_BYTES = 64;

export interface TableInfo {
  readonly machine: string;
  /** An index is listed as `TABLE.INDEX`. Its keys are `[parts, key]`, and its rows are those of its table. */
  readonly table: string;
  /** Absent from the answer of a 0.16.0 node. */
  readonly isIndex?: boolean;
  readonly rows: number;
  /** The memory that the quota counts. For an index, this excludes the rows of its table. */
  readonly bytes: number;
  /** The `typeof` of its keys. */
  readonly keyType: string;
}

export interface TablePage {
  /** `row` stays encoded, because it may be nested deeper than a reply allows. It is omitted if it is too large. */
  readonly entries: readonly { readonly key: unknown; readonly bytes: number; readonly row?: Uint8Array }[];
  readonly hasMore: boolean;
}

/** Returns the encoded reply, or `undefined` if the call is neither `tables` nor `rows`. */
export function answerAboutTables(
  call: Call,
  runners: readonly MachineRunner[],
  maxBytes: number,
): Uint8Array | undefined {
  if (call.machine !== SYSTEM_MACHINE || (call.name !== "tables" && call.name !== "rows")) return undefined;
  const tables = runners.flatMap(({ name, state }) => (state instanceof TableState ? listedOf(name, state) : []));
  try {
    const answer = encodeAnswer(call.name === "tables" ? tables.map(infoOf) : pageOf(tables, call.input, maxBytes));
    if (answer.length <= maxBytes) return answer;
    throw new RangeError(`a key, or the list of tables, does not fit in ${maxBytes} bytes (maxBodyBytes)`);
  } catch (error) {
    return encodeReply({ type: "failed", code: "InvalidInput", text: (error as Error).message.slice(0, 200) });
  }
}

interface NamedRows extends Pick<TableInfo, "machine" | "table"> {
  readonly rows: Rows;
  /** For an index, the rows of its table. */
  readonly indexed: Rows | undefined;
}

function listedOf(machine: string, { stored, tables }: TableState): NamedRows[] {
  return stored.map((one) => ({
    machine,
    table: fullName(one),
    rows: one.rows,
    indexed: one.index === undefined ? undefined : tables.find(({ name }) => name === one.name)?.rows,
  }));
}

function infoOf({ machine, table, rows, indexed }: NamedRows): TableInfo {
  const [first] = rows.scan("entries", undefined);
  return {
    machine,
    table,
    isIndex: indexed !== undefined,
    rows: rows.size,
    bytes: rows.bytes,
    keyType: typeof first?.[0],
  };
}

/** Starts at the key `from`, or just after the key `after`. The table checks those keys. */
function pageOf(tables: readonly NamedRows[], input: unknown, maxBytes: number): TablePage {
  const key = v.optional(v.any());
  const schema = v.object({ machine: v.string(), table: v.string(), from: key, after: key });
  const { machine, table, from, after } = v.parse(schema, input);
  const listed = tables.find((one) => one.machine === machine && one.table === table);
  if (listed === undefined) throw new RangeError("the table does not exist");
  const scan = scanOf(listed, after === undefined ? from : undefined, after);
  const entries: TablePage["entries"][number][] = [];
  let left = maxBytes - FRAMING_BYTES;
  for (const [key, row] of scan) {
    const keyBytes = encodeValue(key).length + FRAMING_BYTES;
    const shown = shownRow(row, maxBytes - FRAMING_BYTES - keyBytes);
    left -= keyBytes + (shown?.length ?? 0);
    if (entries.length === MAX_PAGE_ROWS || (left < 0 && entries.length > 0)) return { entries, hasMore: true };
    entries.push({ key, bytes: row.length, ...(shown && { row: shown }) });
  }
  return { entries, hasMore: false };
}

function* scanOf({ rows, indexed }: NamedRows, from?: Key, after?: Key): Generator<[unknown, Packed], undefined> {
  if (indexed === undefined) return yield* rows.scan("entries", from, false, undefined, after);
  for (const [entry] of rows.scan("entries", positionOf(from), false, undefined, positionOf(after))) {
    const key = keyIn(entry);
    const row = indexed.get(key);
    if (row !== undefined) yield [[partsIn(entry), key], row];
  }
}

/** Parses a position in an index: either `[parts, key]`, as in the listing, or only the parts. */
function positionOf(given: unknown): Key | undefined {
  if (given === undefined) return undefined;
  if (!Array.isArray(given)) throw new TypeError('a position in an index is an array of parts, such as ["ada"]');
  const isEntry = given.length === 2 && Array.isArray(given[0]);
  for (const key of isEntry ? given : [given]) checkKey(key);
  return isEntry ? entryOf(given[0] as KeyPart[], given[1] as Key) : given;
}

/** A reply cannot encode a sparse array, so such an array is shown as an object with its indexes as keys. */
function shownRow(row: Packed, maxBytes: number): Uint8Array | undefined {
  if (row.length > maxBytes) return undefined;
  const value = deepCopy(unpack(row), { kindOf: (part) => (indexesIfHoles(part) ? "Object" : kindOf(part)) });
  const encoded = encodeValue(value, STATE_DEPTH);
  return encoded.length <= maxBytes ? encoded : undefined;
}
