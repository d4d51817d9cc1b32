/**
 * The snapshot format of the jobs machine: `{ lastOrder }`, then `{ table, rows }` slices of each table.
 *
 * The quota measures these values. A job is a list of its fields, whose estimate is close to the memory of the row and its
 * index entries.
 * @module
 */
import type { StateRestoration } from "../../machine/definition.ts";
import type { SessionId } from "../../protocol/session.ts";
import { type Job, type Schedule, sizeOf, type Worker } from "./rows.ts";
import { Tables } from "./tables.ts";

const SLICE_BYTES = 32 * 1024;
const SMALL_ROW_BYTES = 256;

/** In the order of the literal in `insert`, so that restored and new rows have the same shape in the engine. */
const JOB_FIELDS = [
  ...["at", "order", "queue", "id", "state", "data", "dataBytes", "key", "attempt", "attempts", "backoffMs"],
  ...["addedAt", "slot", "holder", "result", "resultBytes", "error", "followers"],
] as const satisfies readonly (keyof Job)[];

type Slice =
  | { readonly table?: undefined; readonly lastOrder: number }
  | { readonly table: "sessions"; readonly rows: readonly SessionId[] }
  | { readonly table: "workers"; readonly rows: readonly Worker[] }
  | { readonly table: "schedules"; readonly rows: readonly Schedule[] }
  | { readonly table: "jobs"; readonly rows: readonly (readonly unknown[])[] };

export function* snapshotOf({ lastOrder, sessions, workers, schedules, jobs }: Tables): Generator<unknown> {
  // Every table is frozen here, before the first slice is taken.
  const tables = [
    slices("sessions", sessions.snapshot(), (_, id) => [id, SMALL_ROW_BYTES]),
    slices("workers", workers.snapshot(), (worker) => [worker, SMALL_ROW_BYTES]),
    slices("schedules", schedules.snapshot(), (row) => [row, SMALL_ROW_BYTES + row.dataBytes]),
    slices("jobs", jobs.snapshot(), (job) => [JOB_FIELDS.map((field) => job[field]), sizeOf(job)]),
  ];
  yield { lastOrder };
  for (const table of tables) yield* table;
}

function* slices<Row>(
  table: Slice["table"],
  entries: Iterable<[string, Row]>,
  store: (row: Row, key: string) => readonly [stored: unknown, bytes: number],
): Generator<unknown> {
  let rows: unknown[] = [];
  let bytes = 0;
  for (const [key, row] of entries) {
    const [stored, size] = store(row, key);
    rows.push(stored);
    bytes += size;
    if (bytes < SLICE_BYTES) continue;
    yield { table, rows };
    rows = [];
    bytes = 0;
  }
  if (rows.length > 0) yield { table, rows };
}

export function restoration(): StateRestoration<Tables> {
  const tables = new Tables();
  return { chunk: (slice) => restoreSlice(tables, slice as Slice), finish: () => tables };
}

function restoreSlice(tables: Tables, slice: Slice): void {
  if (slice.table === "sessions") for (const id of slice.rows) tables.session(id);
  else if (slice.table === "workers") for (const worker of slice.rows) tables.writeWorker(undefined, worker);
  else if (slice.table === "schedules") for (const row of slice.rows) tables.writeSchedule(undefined, row);
  else if (slice.table === "jobs") for (const fields of slice.rows) tables.writeJob(undefined, jobOf(fields));
  else if (Number.isSafeInteger(slice.lastOrder)) tables.lastOrder = slice.lastOrder;
  else throw new TypeError("a slice of the jobs snapshot is malformed");
}

function jobOf(fields: readonly unknown[]): Job {
  if (fields.length !== JOB_FIELDS.length) throw new TypeError("a job in the snapshot is malformed");
  return Object.fromEntries(JOB_FIELDS.map((field, index) => [field, fields[index]])) as unknown as Job;
}
