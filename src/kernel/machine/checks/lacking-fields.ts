/**
 * Fails a handler that computes with a field that an old object lacks (docs/internals/machines.md#editing-in-place). An
 * edit adds a field only to new objects, so `row.bids++` on an old one would store `NaN` for good.
 *
 * The sign is `NaN` or an invalid date in a field of an object whose stored form has nothing there. A new object, a new
 * item of a collection, and a field that had a value may all get `NaN`.
 * @module
 */
import { decodeStored } from "../../protocol/codec/stored.ts";
import { stepName } from "../../protocol/codec/values.ts";
import { ArrayGuard } from "../plain/array-guard.ts";
import { CollectionGuard } from "../plain/collection-guard.ts";
import { type Fields, isObject, kindOf } from "../plain/data.ts";
import type { Visit } from "../plain/entries.ts";
import type { Guard } from "../plain/guard.ts";
import { dataOf } from "../plain/guarding.ts";
import { ObjectGuard } from "../plain/object-guard.ts";
import { type Key, type Packed, unpack } from "../tables/rows.ts";
import { rowsOf } from "../tables/table.ts";

const MAX_NAMED_STEPS = 8;

/** A place in the data, with its stored value and the one that a handler has put there. */
interface Place {
  readonly outer: Place | undefined;
  readonly key: unknown;
  readonly before: unknown;
  readonly after: unknown;
}

/** Whether an object is one that the handler has made. Any other has its own record of changes. */
type IsNew = (value: object) => boolean;

function isInvalid(value: unknown): boolean {
  return Number.isNaN(isObject(value) && kindOf(value) === "Date" ? Number(value) : value);
}

/** Call this before `row` is stored. Only a table of `state` is checked. @throws {TypeError} */
export function checkRow(state: object, table: object, key: Key, row: Packed): void {
  const old = rowsOf(table)!.get(key);
  const found = old && firstInvalid([{ outer: undefined, key, before: unpack(old), after: unpack(row) }]);
  const name = found && Object.keys(state).find((name) => (state as Fields)[name] === table);
  if (found && name !== undefined) throw refusal(`a row of table "${name}"`, "row", found);
}

/** Checks the encoded fields that a state has beside its tables. @throws {TypeError} */
export function checkFields(old: Uint8Array, fields: Uint8Array): void {
  const [before, after] = [decodeStored(old), decodeStored(fields)] as [Fields, Fields];
  const root = { outer: undefined, key: undefined, before, after };
  const found = firstInvalid(Object.keys(after).map((key) => placeIn(root, key, fieldOf(before, key), after[key])));
  if (found) throw refusal("an object of the state", "state", found);
}

/** Checks the changes of one container of a plain state, before they are applied. @throws {TypeError} */
export function checkChanges(guard: Guard, root: object, isNew: IsNew): void {
  const outer = placeOf(guard, root, MAX_NAMED_STEPS);
  const places: Place[] = [];
  let found: Place | undefined;
  if (guard instanceof ArrayGuard) {
    let old: readonly unknown[] | undefined;
    for (const index of guard.draft!.changes!.writtenIndexes()) {
      const item = guard.base[index];
      if (!isObject(item) || !isNew(item)) continue;
      old ??= guard.original();
      if (maySucceed(old[index], item)) places.push(placeIn(outer, index, old[index], item));
    }
  } else if (guard instanceof ObjectGuard || (guard instanceof CollectionGuard && guard.isMap)) {
    const { base } = guard;
    const visit: Visit = (value, key) => {
      const place = placeIn(outer, key, base instanceof Map ? base.get(key) : fieldOf(base, key as string), value);
      // The top-level fields come from `init`, so no edit leaves one out.
      if (guard instanceof ObjectGuard && guard !== root && isFault(place)) found ??= place;
      places.push(place);
    };
    guard.draft!.changes!.forEachReplaced(visit);
    guard.draft!.changes!.forEachAppended(visit);
  }
  found ??= firstInvalid(places, isNew);
  if (found) throw refusal("an object of the state", "state", found);
}

/** Searches below these places. The array is a work queue, because a plain state may be deep or contain itself. */
function firstInvalid(places: Place[], isNew?: IsNew): Place | undefined {
  const seen = new Set<object>();
  for (const place of places) {
    const { after } = place;
    if (!isObject(place.before) || !isObject(after) || isNew?.(after) === false || seen.has(after)) continue;
    seen.add(after);
    const before = dataOf(place.before);
    const kind = kindOf(after);
    if (kind !== kindOf(before)) continue;
    if (kind === "Object") {
      for (const [key, value] of Object.entries(after)) {
        const field = placeIn(place, key, fieldOf(before, key), value);
        if (isFault(field)) return field;
        if (isObject(value)) places.push(field);
      }
    } else if (kind === "Map") {
      for (const [key, value] of after as Map<unknown, unknown>)
        if (isObject(value)) places.push(placeIn(place, key, (before as Map<unknown, unknown>).get(key), value));
    } else if (kind === "Array") {
      (after as unknown[]).forEach((item, index) => {
        const old = (before as unknown[])[index];
        if (maySucceed(old, item)) places.push(placeIn(place, index, old, item));
      });
    }
  }
  return undefined;
}

function isFault({ before, after }: Place): boolean {
  return before === undefined && isInvalid(after);
}

/** The items of an array move, so an item counts as the next form of the old one only if it has all its fields. */
function maySucceed(old: unknown, item: unknown): boolean {
  if (!isObject(old) || !isObject(item)) return false;
  const data = dataOf(old);
  return kindOf(data) !== "Object" || Object.keys(data).every((key) => Object.hasOwn(item, key));
}

function fieldOf(object: object, key: string): unknown {
  return Object.hasOwn(object, key) ? (object as Fields)[key] : undefined;
}

function placeIn(outer: Place | undefined, key: unknown, before: unknown, after: unknown): Place {
  return { outer, key, before, after };
}

/** The path by which the handler has reached this object, for the message. */
function placeOf(guard: Guard, root: object, steps: number): Place {
  const { parent, key } = guard;
  const isOutermost = guard === root || parent === undefined || steps === 0;
  return placeIn(isOutermost ? undefined : placeOf(parent, root, steps - 1), key, undefined, undefined);
}

function refusal(what: string, root: string, found: Place): TypeError {
  let path = "";
  for (let place = found; place.outer !== undefined; place = place.outer) path = stepName(place.key) + path;
  const [value, example] = isObject(found.after) ? ["an invalid Date", "new Date(0)"] : ["NaN", "0"];
  return new TypeError(
    `${what} lacks the field ${root}${path}, and would get ${value} there. If an edit has added that field, read it with ` +
      `a default, as in "?? ${example}", or fill it in with migrate. If ${value} is intended, store null instead, or add checks: { fields: false } to the machine`,
  );
}
