/**
 * The snapshot format of `kv` version 2: the entry slices of version 1, then `{ table, rows }` slices for the side
 * tables, then `{ version }`. Feature level 5 adds `downtimeMs` to that, once there is any. Level 6 adds
 * `unprovedMs` likewise, and a fourth field to the attributes of a `neverEarly` key.
 * @module
 */
import type { StateRestoration } from "../../kernel/machine/definitions/definition.ts";
import { badMessage, Reader } from "../../kernel/protocol/codec/bytes.ts";
import { decodeValue, readArrayHead } from "../../kernel/protocol/codec/values.ts";
import { History } from "./history.ts";
import { EntryRestoration, entrySlices, SLICE_BYTES } from "./slices.ts";
import { type Store, storeOf } from "./state.ts";
import type { KvState } from "./values.ts";

/** The bytes that a row adds to the size of a slice, besides its key. */
const ROW_BYTES = 48;

type Table = "attributes" | "deletedFences" | "endedSessions";

export function snapshotOf(store: Store): Generator<unknown> {
  const { attributes, deletedFences, endedSessions, version } = store;
  const { downtimeMs } = store.proved;
  const unprovedMs = store.dated.downtimeMs - downtimeMs;
  // Every table is frozen here, before the first slice is taken.
  return chained([
    entrySlices(store.entries.snapshot()),
    rowSlices("attributes", attributes.snapshot(), attributes.fieldsOf),
    rowSlices("deletedFences", deletedFences.snapshot(), deletedFences.fieldsOf),
    rowSlices("endedSessions", endedSessions.snapshot(), endedSessions.fieldsOf),
    [{ version, ...(downtimeMs > 0 && { downtimeMs }), ...(unprovedMs > 0 && { unprovedMs }) }],
  ]);
}

function* chained(parts: readonly Iterable<unknown>[]): Generator<unknown> {
  for (const part of parts) yield* part;
}

function* rowSlices<Value>(
  table: Table,
  entries: Iterable<[string, Value]>,
  fieldsOf: (value: Value) => readonly unknown[],
): Generator<unknown> {
  let rows: unknown[] = [];
  let bytes = 0;
  for (const [key, value] of entries) {
    rows.push([key, ...fieldsOf(value)]);
    bytes += key.length * 2 + ROW_BYTES;
    if (bytes < SLICE_BYTES) continue;
    yield { table, rows };
    rows = [];
    bytes = 0;
  }
  if (rows.length > 0) yield { table, rows };
}

export class StoreRestoration implements StateRestoration<KvState> {
  readonly #entries = new EntryRestoration();

  chunk(slice: unknown): void {
    if (Array.isArray(slice)) return this.#entries.chunk(slice);
    const store = storeOf(this.#entries.finish());
    const { table, rows, version, downtimeMs = 0, unprovedMs = 0 } = Object(slice) as Readonly<Record<string, unknown>>;
    if (typeof version === "number" && typeof downtimeMs === "number" && typeof unprovedMs === "number") {
      store.proved.downtimeMs = downtimeMs;
      store.dated.downtimeMs = downtimeMs + unprovedMs;
      store.version = version;
      store.history = new History(version);
    } else if (!Array.isArray(rows) || !rows.every((row) => Array.isArray(row) && restoreRow(store, table, row))) {
      throw badMessage("a slice of the kv snapshot is malformed");
    }
  }

  encodedChunk(slice: Uint8Array): void {
    const reader = new Reader(slice);
    const items = readArrayHead(reader);
    if (items === undefined) this.chunk(decodeValue(slice));
    else this.#entries.read(reader, items);
  }

  finish(): KvState {
    return this.#entries.finish();
  }
}

/** Returns false if the row is invalid. */
function restoreRow(store: Store, table: unknown, [key, ...fields]: readonly unknown[]): boolean {
  if (typeof key !== "string") return false;
  if (table === "attributes") {
    const [expiresAt, session, fence, neverEarly] = fields;
    if (neverEarly !== undefined && neverEarly !== true) return false;
    if (expiresAt !== undefined && typeof expiresAt !== "number") return false;
    if (session !== undefined && typeof session !== "string") return false;
    if (fence !== undefined && typeof fence !== "bigint") return false;
    store.setAttributes(key, { expiresAt, neverEarly, session, fence });
  } else if (table === "deletedFences" && typeof fields[0] === "bigint") store.deletedFences.set(key, fields[0]);
  else if (table === "endedSessions") store.endedSessions.set(key, true);
  else return false;
  return true;
}
