/**
 * The snapshot format of the lock table. A slice is a list of parts, and a lock with many requests spans several parts.
 * @module
 */
import * as v from "valibot";
import type { StateRestoration } from "../../../kernel/machine/definitions/definition.ts";
import { badMessage } from "../../../kernel/protocol/codec/bytes.ts";
import { VersionedMap } from "../../../kernel/util/versioned-map.ts";
import { flightSliceSchema } from "./flight-schemas.ts";
import { groupSliceSchema } from "./groups.ts";
import { modeSchema } from "./messages.ts";
import { onceSliceSchema } from "./once.ts";
import { inSlices } from "./slices.ts";
import { type Grant, type Lock, type LockDelay, LockTable, type Waiter } from "./state.ts";

/** The fields that waiters and grants share. */
type RequestRow = [
  session: string,
  xid: number,
  mode: "exclusive" | "shared",
  since: number,
  owner: string,
  permits: number,
  delayMs: number,
];
type WaiterRow = [...RequestRow, group: number, keeps: boolean, probes: boolean, robsAt: number, inquires: boolean];
type GrantRow = [...RequestRow, token: bigint, waited: boolean, keep: number, asked: boolean, watched: boolean];
type NamedRow = [session: string, xid: number];
type DelayRow = [session: string, owner: string, since: number, token: bigint, until: number];
type Part = [
  name: string,
  holders: GrantRow[],
  queue: WaiterRow[],
  stolen: GrantRow[],
  declined: NamedRow[],
  barred: DelayRow | null,
];

const requestEntries = [v.string(), v.number(), modeSchema, v.number(), v.string(), v.number(), v.number()] as const;
const waiterRow = v.strictTuple([...requestEntries, v.number(), v.boolean(), v.boolean(), v.number(), v.boolean()]);
const grantRow = v.strictTuple([...requestEntries, v.bigint(), v.boolean(), v.number(), v.boolean(), v.boolean()]);
const partSchema: v.GenericSchema<Part> = v.strictTuple([
  v.string(),
  v.array(grantRow),
  v.array(waiterRow),
  v.array(grantRow),
  v.array(v.strictTuple([v.string(), v.number()])),
  v.nullable(v.strictTuple([v.string(), v.string(), v.number(), v.bigint(), v.number()])),
]);
const sliceSchema = v.array(partSchema);
const revisionSchema = v.strictObject({ revision: v.number() });
const downtimeSchema = v.strictObject({ downtimeMs: v.number() });
const unprovedSchema = v.strictObject({ unprovedMs: v.number() });

const BYTES_PER_REQUEST = 40;
const REQUESTS_PER_PART = 512;

export function* sliceTable(table: LockTable): Generator<unknown, void> {
  const once = table.once.slices();
  const groups = table.groups.slices();
  const { flights, callers } = table.flights.snapshot();
  yield* inSlices(allParts(table.snapshot()), bytesOf);
  yield* groups;
  yield* once;
  for (const slice of inSlices(flights, ([, one]) => flightBytes(one.name) + (one.result?.value.length ?? 0)))
    yield { flights: slice.map(([, flight]) => flight) };
  for (const slice of inSlices(callers, ([, one]) => flightBytes(one.name)))
    yield { callers: slice.map(([, caller]) => caller) };
}

/** Version 2 ends with the revision, which replaces what the restoration itself has counted. */
export function* sliceWithRevision(table: LockTable): Generator<unknown, void> {
  const { revision, downtimeMs, unprovedMs } = table;
  yield* sliceTable(table);
  if (downtimeMs > 0) yield { downtimeMs };
  if (unprovedMs > 0) yield { unprovedMs };
  if (revision > 0) yield { revision };
}

function flightBytes(name: string): number {
  return 3 * name.length + 4 * BYTES_PER_REQUEST;
}

export function restoreTable(): StateRestoration<LockTable> {
  const table = new LockTable();
  let revision = 0;
  /** The queued groups whose lock names have not arrived yet. */
  const groups = new VersionedMap<string, Pick<Waiter, "session" | "group">>();
  return {
    chunk: (slice) => {
      if (Array.isArray(slice)) {
        for (const part of v.parse(sliceSchema, slice))
          for (const one of addPart(table, part)) groups.set(`${one.session} ${one.group}`, one);
      } else if (v.is(groupSliceSchema, slice)) {
        // Groups follow the queues in a snapshot. Checking them off here keeps `finish`, which cannot be split, short.
        for (const row of slice.groups) {
          table.groups.put(...row);
          groups.delete(`${row[0]} ${row[1]}`);
        }
      } else if (v.is(flightSliceSchema, slice)) {
        if ("flights" in slice) for (const flight of slice.flights) table.flights.putFlight(flight);
        else for (const caller of slice.callers) table.flights.putCaller(caller);
      } else if (v.is(revisionSchema, slice)) revision = slice.revision;
      else if (v.is(downtimeSchema, slice)) table.downtimeMs = slice.downtimeMs;
      else if (v.is(unprovedSchema, slice)) table.unprovedMs = slice.unprovedMs;
      else for (const row of v.parse(onceSliceSchema, slice).once) table.once.put(row);
    },
    finish: () => {
      // A queued group without lock names could never be granted or declined.
      for (const [, { session, group }] of groups)
        throw badMessage(`the snapshot lacks the lock names of the waiting group ${session}/${group}`);
      return Object.assign(table, { revision });
    },
  };
}

function* allParts(locks: Iterable<[string, Lock]>): Generator<Part> {
  for (const [name, lock] of locks) yield* partsOf(name, lock);
}

function* partsOf(name: string, lock: Lock): Generator<Part> {
  const { queue, declined, barred } = lock;
  const [holders, stolen] = [lock.holders.last(Infinity), lock.stolen.last(Infinity)];
  const longest = Math.max(holders.length, queue.length, stolen.length, declined.length, barred === undefined ? 0 : 1);
  const delay = barred === undefined ? null : delayToRow(barred);
  for (let from = 0; from < longest; from += REQUESTS_PER_PART) {
    const to = from + REQUESTS_PER_PART;
    const grants = (all: readonly Grant[]): GrantRow[] => all.slice(from, to).map(grantToRow);
    const named = declined.slice(from, to).map(({ session, xid }): NamedRow => [session, xid]);
    yield [
      name,
      grants(holders),
      queue.slice(from, to).map(waiterToRow),
      grants(stolen),
      named,
      from === 0 ? delay : null,
    ];
  }
}

/** Adds a part to the table, and returns its waiters that belong to a group. */
function addPart(table: LockTable, [name, holderRows, queueRows, stolenRows, declinedRows, delayRow]: Part): Waiter[] {
  const { holders, queue, stolen, declined, barred } = table.get(name);
  const waiters = queueRows.map(waiterFromRow);
  table.put(name, {
    holders: holders.plus(holderRows.map(grantFromRow)),
    queue: waiters.reduce((longer, waiter) => longer.plus(waiter), queue),
    stolen: stolen.plus(stolenRows.map(grantFromRow)),
    declined: joined(
      declined,
      declinedRows.map(([session, xid]) => ({ session, xid })),
    ),
    barred: delayRow === null ? barred : delayFromRow(delayRow),
  });
  for (const [session, xid] of [...holderRows, ...queueRows, ...stolenRows, ...declinedRows]) {
    table.enter({ session, xid }, name);
  }
  return waiters.filter(({ group }) => group > 0);
}

/** Avoids new arrays and spare capacity, both of which lengthen garbage-collection pauses. */
function joined<Item>(first: readonly Item[], rest: readonly Item[]): readonly Item[] {
  return rest.length === 0 ? first : first.concat(rest);
}

function bytesOf([name, holders, queue, stolen, declined]: Part): number {
  let bytes = 3 * name.length + BYTES_PER_REQUEST * (1 + declined.length);
  for (const rows of [holders, queue, stolen]) {
    for (const [, , , , owner] of rows) bytes += BYTES_PER_REQUEST + 3 * owner.length;
  }
  return bytes;
}

function waiterToRow(waiter: Waiter): WaiterRow {
  const { session, xid, mode, since, owner, permits, delayMs, group, keeps, probes, robsAt, inquires } = waiter;
  return [session, xid, mode, since, owner, permits, delayMs, group, keeps, probes, robsAt, inquires];
}

function grantToRow(grant: Grant): GrantRow {
  const { session, xid, mode, since, owner, permits, delayMs, token, waited, keep, asked, watched } = grant;
  return [session, xid, mode, since, owner, permits, delayMs, token, waited, keep, asked, watched];
}

function delayToRow({ session, owner, since, token, until }: LockDelay): DelayRow {
  return [session, owner, since, token, until];
}

function waiterFromRow(row: WaiterRow): Waiter {
  const [session, xid, mode, since, owner, permits, delayMs, group, keeps, probes, robsAt, inquires] = row;
  return { session, xid, mode, since, owner, permits, delayMs, group, keeps, probes, robsAt, inquires };
}

function grantFromRow(row: GrantRow): Grant {
  const [session, xid, mode, since, owner, permits, delayMs, token, waited, keep, asked, watched] = row;
  return { session, xid, mode, since, owner, permits, delayMs, token, waited, keep, asked, watched };
}

function delayFromRow([session, owner, since, token, until]: DelayRow): LockDelay {
  return { session, owner, since, token, until };
}
