/**
 * A step that changes an object and returns it has recorded the new contents, so a replay can restore them
 * (docs/internals/jobs.md#changes-to-the-data). The result is a tree of copies, so a note says which object each was.
 * @module
 */
import { exactShellOf, type Fields, kindOf, setField } from "../../../../machine/plain/data.ts";
import { isContainer, typeOf } from "../../contents.ts";
import {
  areSame,
  differences,
  eachChild,
  fieldOf,
  type Key,
  type Place,
  partsOf,
  type WatchedData,
} from "./watched-data.ts";

/** What stands at some positions of an object's parts. The others have the recorded result's primitive values. */
type Sources = readonly (readonly [position: number, source: Source])[];
type Source =
  /** An earlier position in the same collection. */
  | number
  /** An object that was there when the step began. */
  | { readonly place: Place }
  /** A new object, and one that has occurred before, by its number among those. */
  | { readonly sources: Sources }
  | { readonly same: number };

interface ReturnedObject {
  readonly place: Place;
  /** The keys that lead to it in the result. */
  readonly at: readonly Key[];
  /** The fields of an object that have changed. For a collection, how many parts at its start have not. */
  readonly changed: readonly string[] | number;
  readonly oldShape: number;
  readonly sources: Sources;
}

/** The changed objects in a step's result. */
export interface Returned {
  readonly step: string;
  /** How many notes before this one were made since the step began. */
  readonly notes: number;
  /** Whether a parallel branch cannot have made the changes after I/O. */
  readonly isSure: boolean;
  readonly objects: readonly ReturnedObject[];
}

/** The keys that lead to each object in a result. */
export function objectsIn(result: object): Map<object, readonly Key[]> {
  const found = new Map<object, readonly Key[]>([[result, []]]);
  for (const [value, at] of found)
    if (!ArrayBuffer.isView(value))
      eachChild({ type: typeOf(value), contents: partsOf(value) }, (child, key) => {
        if (!found.has(child)) found.set(child, [...at, key]);
      });
  return found;
}

/**
 * `before` has the contents of each changed object at `look`, when the step began. The new objects are put in `added`.
 * @throws if a new value has a getter
 */
export function describe(
  returned: ReadonlyMap<object, readonly Key[]>,
  before: ReadonlyMap<object, ArrayLike<unknown>>,
  data: WatchedData,
  look: number,
  added: Map<object, number>,
): ReturnedObject[] {
  const placeOf = data.placesBefore(before, look);
  const sourceOf = (value: object): Source => {
    const place = placeOf(value);
    if (place !== undefined) return { place };
    if (added.has(value)) return { same: added.get(value)! };
    added.set(value, added.size);
    return { sources: sourcesOf(value, () => true) };
  };
  const sourcesOf = (value: object, isWanted: (position: number) => boolean, old?: Map<unknown, number>): Sources =>
    (ArrayBuffer.isView(value) ? [] : partsOf(value)).flatMap((part, position) => {
      if (Object(part) !== part || !isWanted(position)) return [];
      if (!isContainer(part)) throw new TypeError("a getter cannot be restored");
      return [[position, old?.get(part) ?? sourceOf(part)] as const];
    });
  return [...returned].flatMap(([value, at]): ReturnedObject[] => {
    const [old, place] = [before.get(value)!, placeOf(value)];
    // A new object comes with the one that holds it.
    if (place === undefined) return [];
    if (ArrayBuffer.isView(value)) return [{ place, at, changed: 0, oldShape: old.length, sources: [] }];
    const now = partsOf(value);
    if (typeOf(value) === "Object") {
      // A field that is `undefined` has no other difference from a missing one.
      const changed = keysOf(old);
      for (const key of keysOf(now)) if (!changed.delete(key)) changed.add(key);
      for (const [field] of differences("Object", old, now)) changed.add(field as string);
      const sources = sourcesOf(value, (position) => changed.has(now[position - 1] as string));
      return [{ place, at, changed: [...changed], oldShape: 0, sources }];
    }
    let kept = 0;
    while (kept < Math.min(old.length, now.length) && Object.is(old[kept], now[kept])) kept++;
    const positions = new Map(Array.from(old, (part, position) => [part, position]));
    const sources = sourcesOf(value, (position) => position >= kept, positions);
    return [{ place, at, changed: kept, oldShape: data.shapeOf(old), sources }];
  });
}

const keysOf = (parts: ArrayLike<unknown>): Set<string> =>
  new Set(Array.from(parts as ArrayLike<string>).filter((_, position) => position % 2 === 0));

/** All places that a note names. */
export function placesIn({ objects }: Returned): Place[] {
  const within = (sources: Sources): Place[] =>
    sources.flatMap(([, source]) =>
      typeof source === "number" || "same" in source ? [] : "place" in source ? [source.place] : within(source.sources),
    );
  return objects.flatMap(({ place, sources }) => [place, ...within(sources)]);
}

/** Some fields of an object, or else all of a container, as they were at one time. */
export class Snapshot {
  readonly target: object;
  readonly fields: readonly string[] | undefined;
  parts: readonly unknown[];
  #ignored: Set<string> | undefined;

  constructor(target: object, fields?: readonly string[]) {
    this.target = target;
    this.fields = fields;
    this.parts = this.#read();
  }

  get isCurrent(): boolean {
    return areSame(this.#read(), this.parts);
  }

  renew(): void {
    this.parts = this.#read();
  }

  /** From now on, this one of `fields` may have any value. */
  ignore(field: string): void {
    (this.#ignored ??= new Set()).add(field);
  }

  #read(): readonly unknown[] {
    const read = (field: string, position: number): unknown =>
      this.#ignored?.has(field) ? this.parts[position] : fieldOf(this.target, field);
    return this.fields?.map(read) ?? partsOf(this.target);
  }
}

/** One step's changes in a replay. Make it when the handler asks for the step. */
export class Restoration {
  readonly returned: Returned;
  readonly #find: (place: Place) => unknown;
  readonly #found: Map<Place, unknown>;
  readonly #before: (Snapshot | undefined)[];

  constructor(returned: Returned, find: (place: Place) => unknown) {
    this.returned = returned;
    this.#find = find;
    this.#found = new Map(placesIn(returned).map((place) => [place, find(place)]));
    this.#before = returned.objects.map(({ place, changed }) => {
      const target = this.#found.get(place);
      return isContainer(target) ? new Snapshot(target, typeof changed === "number" ? undefined : changed) : undefined;
    });
  }

  /** What it would change. */
  get targets(): Snapshot[] {
    return this.#before.filter((one) => one !== undefined);
  }

  /**
   * Returns what it has written. It leaves alone what has changed since the handler asked for the step, because that
   * change is not the step's. An object that the handler has attached may be shared with the rest of the process, so
   * it writes only to those of results and to those in `made`, where it also puts its copies.
   */
  apply(result: unknown, data: WatchedData, made: WeakSet<object>): Snapshot[] {
    for (const [place, found] of this.#found) if (!isContainer(found) || this.#find(place) !== found) return [];
    const added: object[] = [];
    const partsFrom = (recorded: object, sources: Sources, old: readonly unknown[]): unknown[] => {
      const parts = [...partsOf(recorded)];
      for (const [position, source] of sources)
        if (typeof source === "number") parts[position] = old[source];
        else if ("place" in source) parts[position] = this.#found.get(source.place);
        else if ("same" in source) parts[position] = added[source.same];
        else {
          const model = parts[position] as object;
          const copy = exactShellOf(model, kindOf(model)!);
          added.push(copy);
          made.add(copy);
          if (!ArrayBuffer.isView(copy)) setParts(copy, partsFrom(model, source.sources, []));
          parts[position] = copy;
        }
      return parts;
    };
    const plans = this.returned.objects.map(({ at, changed, oldShape, sources }, index) => {
      const before = this.#before[index]!;
      const { target, parts: old } = before;
      const recorded = at.reduce(fieldOf, result) as object;
      if (typeOf(recorded) !== typeOf(target)) return undefined;
      const parts = partsFrom(recorded, sources, old);
      if (!data.isFromResult(target) && !made.has(target)) return undefined;
      if (typeof changed !== "number") {
        const fields = changed.filter((field, position) => Object.is(fieldOf(target, field), old[position]));
        return { target, fields, parts };
      }
      if (!before.isCurrent || oldShape !== (ArrayBuffer.isView(target) ? old.length : data.shapeOf(old)))
        return undefined;
      return { target, fields: undefined, parts: old.slice(0, changed).concat(parts.slice(changed)) };
    });
    const written = plans.filter((plan) => plan !== undefined);
    for (const { target, parts, fields } of written) setParts(target, parts, fields);
    return [
      ...written.map(({ target, fields }) => new Snapshot(target, fields)),
      ...added.map((one) => new Snapshot(one)),
    ];
  }
}

/** The reverse of `partsOf`. With `fields`, it writes or deletes only those. */
function setParts(target: object, parts: readonly unknown[], fields?: readonly string[]): void {
  const type = typeOf(target);
  if (type === "Date") return void (target as Date).setTime(parts[0] as number);
  if (type === "Uint8Array") return (target as Uint8Array).set(parts as number[]);
  if (type === "Array") (target as unknown[]).length = 0;
  else if (type !== "Object") (target as Set<unknown>).clear();
  const unwritten = fields && new Set(fields);
  for (let index = 0; index < parts.length; index++) {
    const part = parts[index];
    if (type === "Array") (target as unknown[]).push(part);
    else if (type === "Set") (target as Set<unknown>).add(part);
    else if (type === "Map") (target as Map<unknown, unknown>).set(part, parts[++index]);
    else {
      const value = parts[++index];
      if (unwritten?.delete(part as string) !== false) setField(target as Fields, part as string, value);
    }
  }
  for (const field of unwritten ?? []) delete (target as Fields)[field];
}
