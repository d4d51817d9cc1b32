/**
 * The snapshot formats of the jobs machine: the counters, then `{ table, rows }` slices of each table. Each version has
 * a codec, which never changes once it is released.
 * @module
 */

import type { StateRestoration } from "../../../../kernel/machine/definitions/definition.ts";
import { Reader, Writer } from "../../../../kernel/protocol/codec/bytes.ts";
import type { SessionId } from "../../../../kernel/protocol/session.ts";
import type { FinishedState } from "../calls.ts";
import { JOB_STATES } from "../limits.ts";
import { type JobsVersion, rulesOf } from "../rules.ts";
import { EXTRAS } from "../store/extras.ts";
import { IdSet, type StoredPage } from "../store/id-set.ts";
import { unpack } from "../store/packing.ts";
import type { Frozen, Handle } from "../store/records.ts";
import { decode, type Encoded, encode, lengthOf } from "./encoded.ts";
import type { HeldResult } from "./held-results.ts";
import type { LargeValue } from "./large-values.ts";
import type { RecentOutcome } from "./recent.ts";
import {
  type Cascade,
  checkpointsSize,
  type GroupState,
  type Job,
  type KeptIds,
  type KeptKey,
  NO_EXTRAS,
  NO_FOLLOWERS,
  type Schedule,
  type SessionEnd,
  type Settings,
  sizeOf,
  type Worker,
} from "./rows.ts";
import { Tables } from "./tables.ts";

const SLICE_BYTES = 32 * 1024;
const SMALL_ROW_BYTES = 256;
const IDS_PER_SLICE = 8192;
const JOB_FIELDS = 18;

type Counters = Pick<Tables, "lastOrder"> &
  Partial<Pick<Tables, "dropped" | "owesResync" | "shortage" | "finishCounts" | "salt" | "oldFailures">> & {
    readonly lastJournal?: number;
    readonly maxRunningBytes?: number | undefined;
  };

type Slice =
  | ({ readonly table?: undefined } & Counters)
  | { readonly table: "sessions"; readonly rows: readonly SessionId[] }
  | { readonly table: "workers"; readonly rows: readonly Worker[] }
  | { readonly table: "largeValues"; readonly rows: readonly LargeValue[] }
  | { readonly table: "heldResults"; readonly rows: readonly HeldResult[] }
  | { readonly table: "keptKeys"; readonly rows: readonly KeptKey[] }
  | { readonly table: "schedules"; readonly rows: readonly Schedule[] }
  | { readonly table: "settings"; readonly rows: readonly Settings[] }
  | { readonly table: "groups"; readonly rows: readonly GroupState[] }
  | { readonly table: "finished"; readonly rows: readonly (readonly [string, Record<FinishedState, number>])[] }
  | { readonly table: "recentOutcomes"; readonly rows: readonly RecentOutcome[] }
  | {
      readonly table: "turns" | "failedAttempts" | "openCancels";
      readonly rows: readonly (readonly [string, number])[];
    }
  | { readonly table: "endedSessions"; readonly rows: readonly (readonly [SessionId, SessionEnd])[] }
  | { readonly table: "cascades"; readonly rows: readonly (readonly [number, Cascade])[] }
  | { readonly table: "discardedJournals"; readonly rows: readonly (readonly [number, number])[] }
  | { readonly table: "jobs"; readonly rows: readonly (readonly unknown[])[] }
  /** The packed jobs in the order of their ids, each as its number among those of the snapshot. */
  | { readonly table: "ids"; readonly queue: string; readonly rows: readonly number[] }
  | ({ readonly table: "keptIds"; readonly key: string; readonly rows: readonly StoredPage[] } & Omit<KeptIds, "ids">)
  /** Records, each after its length. */
  | { readonly table: "packedJobs" | "journals"; readonly rows: Uint8Array };

interface Codec {
  readonly counters: (tables: Tables) => Counters;
  /** How data and results are stored in a list of fields, and the reverse. */
  readonly stored: (value: Encoded | undefined) => unknown;
  readonly held: (stored: unknown) => Encoded;
  /** Reads the indexes at once, and the jobs as the slices are taken. */
  readonly jobs: (tables: Tables, records: Frozen, codec: Codec) => Iterable<unknown>;
}

const CODEC_2: Codec = {
  counters: ({ lastOrder, dropped, owesResync }) => ({ lastOrder, dropped, owesResync }),
  stored: (value) => value,
  held: (stored) => stored as Encoded,
  jobs: jobsById,
};

const CODEC_3: Codec = {
  counters: (tables) => ({
    ...CODEC_2.counters(tables),
    shortage: tables.shortage,
    finishCounts: new Map(tables.finishCounts),
    lastJournal: tables.journals.lastId,
  }),
  stored: CODEC_2.stored,
  held: CODEC_2.held,
  jobs: jobsByState,
};

const CODEC_4: Codec = { ...CODEC_3, counters: (tables) => ({ ...CODEC_3.counters(tables), salt: tables.salt }) };

const CODEC_7: Codec = {
  ...CODEC_4,
  counters: (tables) => ({
    ...CODEC_4.counters(tables),
    oldFailures: tables.oldFailures,
    maxRunningBytes: tables.maxRunningBytes,
  }),
};

const CODECS: Readonly<Record<JobsVersion, Codec>> = {
  1: { counters: ({ lastOrder }) => ({ lastOrder }), stored: decode, held: encode, jobs: jobsById },
  2: CODEC_2,
  3: CODEC_3,
  4: CODEC_4,
  5: CODEC_4,
  6: CODEC_4,
  7: CODEC_7,
  8: CODEC_7,
};

export function* snapshotOf(state: Tables, version: JobsVersion): Generator<unknown> {
  const { sessions, workers, schedules, settings, turns, failedAttempts } = state;
  const codec = CODECS[version];
  const stored = (row: Schedule): object => ({ ...row, data: codec.stored(row.data) });
  // Every table is frozen here, before the first slice is taken. Those that a version lacks are empty in it.
  const records = state.records.freeze();
  const tables = [
    slices("sessions", sessions.snapshot(), ([id]) => [id, SMALL_ROW_BYTES]),
    slices("workers", workers.snapshot(), ([, worker]) => [worker, SMALL_ROW_BYTES]),
    slices("largeValues", state.largeValues.rows.snapshot(), ([, row]) => [row, SMALL_ROW_BYTES]),
    slices("heldResults", state.heldResults.rows.snapshot(), ([, row]) => [
      row,
      SMALL_ROW_BYTES * (1 + row.readers.length),
    ]),
    slices("keptKeys", state.keptKeys.snapshot(), ([, row]) => [row, SMALL_ROW_BYTES + row.key.length]),
    slices("schedules", schedules.snapshot(), ([, row]) => [stored(row), SMALL_ROW_BYTES + row.dataBytes]),
    slices("settings", settings.snapshot(), ([, row]) => [row, SMALL_ROW_BYTES]),
    slices("groups", state.groups.snapshot(), ([, row]) => [row, SMALL_ROW_BYTES]),
    slices("finished", state.finished.snapshot(), (entry) => [entry, SMALL_ROW_BYTES]),
    slices("turns", turns.snapshot(), (entry) => [entry, SMALL_ROW_BYTES]),
    slices("failedAttempts", failedAttempts.snapshot(), (entry) => [entry, SMALL_ROW_BYTES]),
    slices("openCancels", state.openCancels.snapshot(), (entry) => [entry, SMALL_ROW_BYTES]),
    slices("recentOutcomes", state.recentOutcomes.rows.snapshot(), ([, row]) => [
      row,
      SMALL_ROW_BYTES + row.outcome.length,
    ]),
    slices("endedSessions", state.endedSessions.snapshot(), (entry) => [entry, SMALL_ROW_BYTES]),
    slices("cascades", state.cascades.rows.snapshot(), (entry) => [entry, SMALL_ROW_BYTES]),
    slices("discardedJournals", state.discardedJournals.snapshot(), (entry) => [entry, SMALL_ROW_BYTES]),
    codec.jobs(state, records, codec),
    recordSlices("journals", readAll([state.journals.handles()], records.read)),
    ...Array.from(state.queues, ([, { keptIds }]) => [...(keptIds?.values() ?? [])])
      .flat()
      .sort((a, b) => a.order - b.order)
      .map(({ ids, ...row }) => idSlices({ ...row, key: ids.key }, ids.snapshot())),
  ];
  try {
    yield codec.counters(state);
    for (const table of tables) yield* table;
  } finally {
    records.release();
  }
}

function jobsById({ queues, store }: Tables, records: Frozen, codec: Codec): Iterable<unknown> {
  const handles = Array.from(queues, ([, { ids }]) => ids.toArray());
  return fieldSlices(readAll(handles, store.freeze(records)), codec);
}

function* readAll<Row>(lists: readonly Int32Array[], read: (handle: number) => Row): Generator<Row> {
  for (const handles of lists) for (const handle of handles) yield read(handle);
}

/** Every job is a list of its fields. */
function fieldSlices(jobs: Iterable<Job | Uint8Array>, codec: Codec): Iterable<unknown> {
  return slices("jobs", jobs, (held) => {
    const job = held instanceof Uint8Array ? unpack(held) : held;
    return [fieldsOf(job, codec), sizeOf(job) + checkpointsSize(job.extras.messages ?? [])];
  });
}

/**
 * The packed jobs as they are, by state and position; then the order of their ids; then the other jobs as lists of
 * fields. A restore thus appends to the large indexes, where searching them would take most of its time.
 */
function jobsByState({ queues, store }: Tables, records: Frozen, codec: Codec): Iterable<unknown> {
  const read = store.freeze(records);
  const byState = Array.from(queues, ([, { jobs }]) => JOB_STATES.map((state) => jobs[state].toArray())).flat();
  const byId = Array.from(queues, ([name, { ids }]) => [name, ids.toArray()] as const);
  const numbers = new Int32Array(records.handles);
  const objects: Job[] = [];
  function* packed(): Generator<Uint8Array> {
    let count = 0;
    for (const handles of byState) {
      for (const handle of handles) {
        const job = read(handle);
        numbers[handle] = job instanceof Uint8Array ? count++ : -1;
        if (job instanceof Uint8Array) yield job;
        else objects.push(job);
      }
    }
  }
  function* all(): Generator<unknown> {
    yield* recordSlices("packedJobs", packed());
    for (const [queue, handles] of byId) {
      for (let at = 0; at < handles.length; at += IDS_PER_SLICE) {
        const rows = Array.from(handles.subarray(at, at + IDS_PER_SLICE), (handle) => numbers[handle]!);
        yield { table: "ids", queue, rows: rows.filter((number) => number >= 0) };
      }
    }
    yield* fieldSlices(objects, codec);
  }
  return all();
}

function* idSlices(head: object, pages: Iterable<StoredPage>): Generator<unknown> {
  for (const slice of slices("keptIds", pages, (page) => [page, page[1].length]))
    yield { ...(slice as object), ...head };
}

function* recordSlices(table: Slice["table"], records: Iterable<Uint8Array>): Generator<unknown> {
  const writer = new Writer();
  for (const record of records) {
    writer.block(record);
    if (writer.length < SLICE_BYTES) continue;
    yield { table, rows: writer.finish() };
    writer.reset();
  }
  if (writer.length > 0) yield { table, rows: writer.finish() };
}

function* slices<Row>(
  table: Slice["table"],
  entries: Iterable<Row>,
  store: (row: Row) => readonly [stored: unknown, bytes: number],
): Generator<unknown> {
  let rows: unknown[] = [];
  let bytes = 0;
  for (const row of entries) {
    const [stored, size] = store(row);
    rows.push(stored);
    bytes += size;
    if (bytes < SLICE_BYTES) continue;
    yield { table, rows };
    rows = [];
    bytes = 0;
  }
  if (rows.length > 0) yield { table, rows };
}

export function restoration(version: JobsVersion): StateRestoration<Tables> {
  const tables = new Tables(rulesOf(version));
  const packed: Handle[] = [];
  const finish = (): Tables => {
    for (const [, { ready }] of tables.queues) ready.catchUp();
    return tables;
  };
  return { chunk: (slice) => restoreSlice(tables, slice as Slice, CODECS[version], packed), finish };
}

function restoreSlice(tables: Tables, slice: Slice, codec: Codec, packed: Handle[]): void {
  const held = (row: Schedule): Schedule => ({ ...row, data: codec.held(row.data) });
  if (slice.table === "sessions") for (const id of slice.rows) tables.session(id);
  else if (slice.table === "workers") for (const worker of slice.rows) tables.writeWorker(undefined, worker);
  else if (slice.table === "largeValues") for (const row of slice.rows) tables.largeValues.insert(row);
  else if (slice.table === "heldResults") for (const row of slice.rows) tables.heldResults.insert(row);
  else if (slice.table === "keptKeys") for (const row of slice.rows) tables.countKeptKey(row, 1);
  else if (slice.table === "schedules") for (const row of slice.rows) tables.writeSchedule(row.name, held(row));
  else if (slice.table === "settings") for (const row of slice.rows) tables.writeSettings(row.queue, row);
  else if (slice.table === "groups") for (const row of slice.rows) tables.writeGroup(row, row);
  else if (slice.table === "finished") for (const [queue, counts] of slice.rows) tables.finished.set(queue, counts);
  else if (slice.table === "recentOutcomes") for (const row of slice.rows) tables.recentOutcomes.insert(row);
  else if (slice.table === "jobs") for (const fields of slice.rows) tables.insertJob(jobOf(fields, codec));
  else if (slice.table === "packedJobs")
    for (const rows = new Reader(slice.rows); rows.left > 0;) packed.push(tables.restoreJob(rows.block()));
  else if (slice.table === "ids") {
    // A queue without packed jobs has no rows here, and may not exist until its other jobs are restored.
    if (slice.rows.length > 0) tables.queueOf(slice).ids.append(slice.rows.map((number) => packed[number]!));
  } else if (slice.table === "journals")
    for (const rows = new Reader(slice.rows); rows.left > 0;) tables.journals.restore(rows.block());
  else if (slice.table === "turns" || slice.table === "failedAttempts" || slice.table === "openCancels")
    for (const [key, number] of slice.rows) tables[slice.table].set(key, number);
  else if (slice.table === "endedSessions") for (const [id, end] of slice.rows) tables.endedSessions.set(id, end);
  else if (slice.table === "cascades") for (const [id, cascade] of slice.rows) tables.cascades.set(id, cascade);
  else if (slice.table === "discardedJournals")
    for (const [id, length] of slice.rows) tables.discardedJournals.set(id, length);
  else if (slice.table === "keptIds") {
    const { queue, state, order, key, rows } = slice;
    const row = tables.queues.get(queue)?.keptIds?.get(state) ?? { queue, state, order, ids: new IdSet(key) };
    tables.changeKeptIds(row, (ids) => {
      for (const page of rows) ids.restore(page);
    });
  } else if (slice.table === undefined && Number.isSafeInteger(slice.lastOrder)) {
    tables.lastOrder = slice.lastOrder;
    tables.dropped = slice.dropped ?? 0;
    tables.owesResync = slice.owesResync ?? false;
    tables.finishCounts = slice.finishCounts ?? new Map();
    tables.salt = slice.salt;
    tables.oldFailures = slice.oldFailures;
    tables.shortage = slice.shortage;
    tables.maxRunningBytes = slice.maxRunningBytes;
    tables.journals.lastId = slice.lastJournal ?? 0;
  } else throw new TypeError("a slice of the jobs snapshot is malformed");
}

function fieldsOf(job: Job, codec: Codec): unknown[] {
  const { at, order, queue, id, state, key, attempt, attempts, backoffMs, addedAt, slot, holder, extras } = job;
  const [data, result] = [codec.stored(job.data), codec.stored(job.result)];
  const fields = [at, order, queue, id, state, data, lengthOf(job.data), key, attempt, attempts, backoffMs, addedAt];
  fields.push(slot, holder, result, lengthOf(job.result), job.error, job.followers);
  // The order of a prepaid job's extras depends on when a replica last unpacked it, and their bytes do not.
  if (job.prepaid !== undefined) return [...fields, extras === NO_EXTRAS ? undefined : bytesOf(extras), job.prepaid];
  return extras === NO_EXTRAS ? fields : [...fields, extras];
}

function bytesOf(extras: Job["extras"]): Uint8Array {
  const writer = new Writer();
  EXTRAS.write(writer, extras);
  return writer.finish();
}

/** The literal is in the order of that in `insert`, so that restored and new rows have the same shape in the engine. */
function jobOf(fields: readonly unknown[], codec: Codec): Job {
  if (fields.length < JOB_FIELDS || fields.length > JOB_FIELDS + 2)
    throw new TypeError("a job in the snapshot is malformed");
  const [at, order, queue, id, state, data, , key, attempt, attempts, backoffMs, addedAt, ...rest] = fields;
  const [slot, holder, result, resultBytes, error, followers, extras = NO_EXTRAS, prepaid] = rest;
  return {
    at,
    order,
    queue,
    id,
    state,
    data: codec.held(data),
    key,
    attempt,
    attempts,
    backoffMs,
    addedAt,
    slot,
    holder,
    result: resultBytes === 0 ? undefined : codec.held(result),
    error,
    followers: (followers as Job["followers"]).length === 0 ? NO_FOLLOWERS : followers,
    extras: extras instanceof Uint8Array ? EXTRAS.read(new Reader(extras)) : extras,
    prepaid,
  } as Job;
}
