/**
 * Checks that a replay repeats the changes that earlier runs have noted (docs/internals/jobs.md#changes-to-the-data).
 * It repeats the handler's own by itself. Those of a finished step come back only from that step's result.
 * @module
 */
import { unlessThrown } from "../../../../util/unless-thrown.ts";
import { callOf, isChangeNote } from "../../../machine/journal/notes.ts";
import type { JournalRecord } from "../../../machine/workers/reports.ts";
import { isContainer, typeOf } from "../../contents.ts";
import { incurable } from "../../failures.ts";
import { revive } from "../../values.ts";
import { MICROTASK } from "../microtask.ts";
import { changedAgain, lostChange, readLostChange } from "../misuses.ts";
import type { Replay } from "../replay.ts";
import { MICROTASKS, type Note } from "./change-notes.ts";
import { objectsIn, placesIn, Restoration, type Returned, type Snapshot } from "./restoring.ts";
import { StaleField } from "./stale-field.ts";
import { UnreadFields } from "./unread-fields.ts";
import {
  type Change,
  DATA,
  type Field,
  fieldOf,
  inspecting,
  type Key,
  type Place,
  type WatchedData,
} from "./watched-data.ts";

/** Each is looked for at every call, and one is enough to fail the job. */
const MAX_AWAITED = 100;

interface Expected {
  readonly change: Change;
  readonly note: Note;
  readonly steps: readonly string[];
  /** If the handler may have made the change, any new value will do. It may have written the time. */
  takesAnyValue: boolean;
  /** The handler need not repeat what only it has changed. Its code, the time or the attempt may differ by now. */
  readonly isHandlers: boolean;
}

interface Missing extends Expected {
  /** How many steps had begun to run again when the change was due. */
  readonly rerunsBefore: number;
  readonly field: StaleField | undefined;
  /** A field that is `refused` throws when it is read. */
  use: "unread" | "read" | "refused";
}

/** What a replay restores from one step's result. */
interface Restored {
  readonly returned: Returned;
  /** The position of its own note. It stands for the changes in the notes just before that. */
  readonly position: number;
  restoration?: Restoration | undefined;
  /** Whether it was applied before its step settled, because another branch may rely on one of the changes. */
  isEarly?: boolean;
}

/** A part of the data that one of those has written, or is about to. */
interface Target {
  readonly restored: Restored;
  readonly snapshot: Snapshot;
}

export class ChangeCheck {
  readonly #data: WatchedData;
  readonly #replay: Replay;
  readonly #inherited: { readonly note: Note; readonly index: number }[] = [];
  /** The index at which each step's failure was last forgotten. */
  readonly #forgottenAt: Map<string, number> = new Map();
  /** The notes that are not due yet, by the call that they follow, and by the steps whose records they precede. */
  readonly #following: Map<string, Note[]> = new Map();
  readonly #preceding: Map<string, Note[]> = new Map();
  readonly #unchecked: Set<Note> = new Set();
  /** Those of `#unchecked` that are due once the handler has asked for one of their steps. */
  #next: Note[] = [];
  /** The origins that the notes name, by their call, and the objects that this run has there. */
  readonly #origins: Map<string, (readonly Key[])[]> = new Map();
  readonly #objects: Map<string, unknown> = new Map();
  /** The missing changes by `idOf`: those whose fields are watched, those that are looked for, and those that throw. */
  readonly #watched: Map<string, Missing> = new Map();
  readonly #awaited: Map<string, Missing> = new Map();
  readonly #refused: Map<string, Missing> = new Map();
  /** The unfinished steps that have no end in the journal, numbered in the order in which they were asked for. */
  readonly #reruns: Map<string, number> = new Map();
  #rerunCount = 0;
  #lastRead: Expected | undefined;
  readonly #positions: Map<Note, number> = new Map();
  /** By their steps, until they are applied. */
  readonly #unrestored: Map<string, Restored> = new Map();
  readonly #toWrite: Map<unknown, Target[]> = new Map();
  readonly #written: Map<unknown, Target[]> = new Map();
  /**
   * A parallel branch may have made these restored changes, and may make them a second time. That would look like any
   * other change, so they must stay as they are.
   */
  readonly #fixed: Map<unknown, Target[]> = new Map();
  #unfixed: Restored | undefined;
  /** The objects of the job's data before the handler could attach any, and the copies that restoring has made. */
  #made: WeakSet<object> | undefined;
  readonly #unread: UnreadFields = new UnreadFields((step) => this.#replay.hasTaken(step));

  constructor(data: WatchedData, replay: Replay) {
    this.#data = data;
    this.#replay = replay;
  }

  get hasRefusedFields(): boolean {
    return this.#refused.size > 0;
  }

  /** Call for each record of the earlier runs, from the first note on. The handler has not had `data` yet. */
  inherit(record: JournalRecord, index: number, data: unknown): void {
    if (record.kind === "history" || record.state === "forgotten") this.#forgottenAt.set(callOf(record), index);
    else if (isChangeNote(record) && record.state === "done") {
      const note = record.value as Note;
      this.#inherited.push({ note, index });
      if (note.returned !== undefined) this.#made ??= new WeakSet(isContainer(data) ? objectsIn(data).keys() : []);
    }
  }

  /** Call at the handler's first call. */
  begin(job: object): void {
    for (const { note, index } of this.#inherited.splice(0)) {
      const isForgotten = (call: string): boolean => (this.#forgottenAt.get(call) ?? -1) > index;
      const [{ returned }, position] = [note, this.#positions.size];
      this.#positions.set(note, position);
      if (returned !== undefined) {
        const { step } = returned;
        if (this.#replay.entry(step)?.record.state !== "done" || isForgotten(step)) continue;
        this.#unrestored.set(step, { returned, position });
        for (const [origin] of placesIn(returned)) append(this.#origins, origin[0] as string, origin);
        continue;
      }
      const finished = note.steps.filter((step) => this.#hasEnd(step) && !isForgotten(step));
      // A step that runs again starts over, and so does the handler's reaction to its error.
      if (note.steps.length > 0 && finished.length === 0) continue;
      if ((note.moment === "reaction" || note.moment === "handler") && isForgotten(note.after)) continue;
      this.#unchecked.add(note);
      append(this.#following, note.after, note);
      for (const step of finished) if (this.#replay.entry(step)!.index > index) append(this.#preceding, step, note);
      for (const [origin] of note.changes) append(this.#origins, origin[0] as string, origin);
    }
    this.received(DATA, job);
  }

  asked(call: string, isStep: boolean): void {
    if (isStep && !this.#hasEnd(call)) {
      this.#reruns.set(call, this.#rerunCount++);
      // This step may begin before the earlier ones settle, and must see what they changed as soon as they began.
      for (const [step, { returned }] of this.#unrestored) if (returned.isSure) this.#restore(step, false);
    }
    this.#lookAgain();
    const restored = this.#unrestored.get(call);
    if (restored === undefined) return;
    const find = (place: Place): unknown => this.#objectAt(place);
    restored.restoration = unlessThrown(() => inspecting(() => new Restoration(restored.returned, find)));
    for (const snapshot of restored.restoration?.targets ?? [])
      append(this.#toWrite, snapshot.target, { restored, snapshot });
  }

  /** Call before a call settles. The handler has then had its chance to repeat the changes that came before. */
  settling(call: string): void {
    this.#lookAgain();
    this.#restore(call, false);
    const isAsked = ({ steps }: Note): boolean => steps.length === 0 || steps.some((one) => this.#replay.hasAsked(one));
    this.#expect([...this.#next.filter(isAsked), ...(this.#preceding.get(call) ?? [])]);
    this.#reruns.delete(call);
  }

  /** Call before the handler gets the value. */
  received(call: string, value: unknown): void {
    for (const origin of this.#origins.get(call) ?? [])
      this.#objects.set(JSON.stringify(origin), origin.slice(1).reduce(fieldOf, value));
    this.#next = this.#next.concat(this.#following.get(call) ?? []);
  }

  /**
   * Call before the handler does what no earlier run has recorded. Returns the error for a change that it lacks. A
   * field that nothing has read is no reason to fail, and throws from now on.
   */
  verify(): Error | undefined {
    const hasSettled = (step: string): boolean => this.#hasEnd(step) && this.#replay.hasTaken(step);
    this.#expect(this.#next.filter(({ steps }) => steps.length > 0 && steps.every(hasSettled)));
    this.#lookAgain();
    const lost = [...this.#awaited.values()].find((missing) => !this.#mayStillCome(missing));
    if (lost !== undefined) return incurable(lostChange(placeOf(lost.change), lost.steps));
    for (const target of this.#fixed.keys()) this.#checkFixed(target);
    if (this.#unfixed !== undefined) {
      const { step, objects } = this.#unfixed.returned;
      return incurable(changedAgain(placeOf([...objects[0]!.place, null]), step));
    }
    for (const [id, missing] of this.#watched) {
      if (this.#mayStillCome(missing)) continue;
      this.#watched.delete(id);
      if (this.#isThere(missing.change)) missing.field!.restore();
      else {
        const wasRead = missing.use === "read";
        missing.use = "refused";
        this.#refused.set(id, missing);
        if (wasRead) return incurable(lostChange(placeOf(missing.change), missing.steps));
      }
    }
    return undefined;
  }

  /** The error for the last stale field that was read since the last call. */
  takeRead(): Error | undefined {
    const read = this.#lastRead;
    this.#lastRead = undefined;
    return read && readLostChange(placeOf(read.change), read.steps);
  }

  /** Makes all fields plain again, because `onError` and `onDone` get the job too. */
  end(): void {
    for (const { field } of [...this.#watched.values(), ...this.#refused.values()]) field!.restore();
    this.#unread.end();
  }

  #hasEnd(call: string): boolean {
    const state = this.#replay.entry(call)?.record.state;
    return state === "done" || state === "failed";
  }

  #restore(step: string, isEarly: boolean): void {
    const restored = this.#unrestored.get(step);
    if (restored?.restoration === undefined) return;
    this.#unrestored.delete(step);
    restored.isEarly = isEarly;
    const { restoration, returned } = restored;
    const { value, buffers } = this.#replay.entry(step)!.record;
    for (const { target } of restoration.targets) this.#checkFixed(target);
    const apply = (): Snapshot[] => restoration.apply(revive(value, buffers), this.#data, this.#made!);
    const written = unlessThrown(() => inspecting(apply));
    const toFix: Target[] = [];
    for (const snapshot of written ?? []) {
      append(this.#written, snapshot.target, { restored, snapshot });
      toFix.push(...(this.#fixed.get(snapshot.target) ?? []));
      this.#fixed.delete(snapshot.target);
      if (isEarly || !returned.isSure) toFix.push({ restored, snapshot });
      if (isEarly || !returned.isSure) this.#unread.watch(step, snapshot);
      else for (const field of snapshot.fields ?? []) this.#unread.stop(snapshot.target, field);
    }
    if (toFix.length === 0) return;
    // The handler's reaction to this result came after the step in every run, so it repeats nothing.
    const isAtOnce = toFix.some(({ restored }) => restored.isEarly) || isEarly;
    this.#fixAfter(isAtOnce ? 0 : MICROTASKS.handler, toFix);
  }

  #fixAfter(microtasks: number, targets: readonly Target[]): void {
    if (microtasks > 0) return void MICROTASK.then(() => this.#fixAfter(microtasks - 1, targets));
    for (const one of targets) {
      const { target } = one.snapshot;
      unlessThrown(() => inspecting(() => one.snapshot.renew()));
      const isKnown = this.#fixed.get(target)?.some(({ snapshot }) => snapshot.fields === undefined);
      if (!isKnown || one.restored.isEarly) append(this.#fixed, target, one);
    }
  }

  #checkFixed(target: unknown): void {
    for (const { restored, snapshot } of this.#fixed.get(target) ?? [])
      if (unlessThrown(() => inspecting(() => snapshot.isCurrent)) === false) this.#unfixed ??= restored;
  }

  /** Those of `targets` that have this field of the object, and stand for the note. */
  #covering(targets: Map<unknown, Target[]>, object: unknown, field: Key | null, note: Note): Restored[] {
    const at = this.#positions.get(note)!;
    return (targets.get(object) ?? []).flatMap(({ restored, snapshot: { fields } }) => {
      const isCovered = at < restored.position && at >= restored.position - restored.returned.notes;
      return isCovered && fields?.includes(field as string) !== false ? restored : [];
    });
  }

  /** Whether a result has given the field its contents. It may have had others meanwhile, or been somewhere else. */
  #isRestored({ change: [origin, path, field], note }: Expected): boolean {
    let object = this.#objectAt([origin, []]);
    let isRestored = false;
    for (const key of [...path, field]) {
      if (!isContainer(object)) break;
      for (const { returned } of this.#covering(this.#toWrite, object, key, note)) this.#restore(returned.step, true);
      isRestored = this.#covering(this.#written, object, key, note).length > 0;
      const parent = object;
      object = inspecting(() => fieldOf(parent, key));
    }
    return isRestored;
  }

  /** Whether the change may be that of a step which is running again. */
  #mayStillCome({ steps, rerunsBefore }: Missing): boolean {
    if (steps.length > 0) return steps.some((step) => this.#reruns.has(step));
    return (this.#reruns.values().next().value ?? Infinity) < rerunsBefore;
  }

  #lookAgain(): void {
    for (const [id, { change }] of this.#awaited) if (this.#isThere(change)) this.#awaited.delete(id);
  }

  #expect(notes: readonly Note[]): void {
    if (notes.length === 0) return;
    const due = notes.filter((note) => this.#unchecked.delete(note));
    this.#next = this.#next.filter((note) => this.#unchecked.has(note));
    for (const [id, expected] of lasting(due)) {
      if (expected.isHandlers) continue;
      const [origin, path, field, hash, oldHash] = expected.change;
      // This run has not received the object, or has a field on the way to it that is stale itself.
      if (!isContainer(this.#objects.get(JSON.stringify(origin)))) continue;
      if (idsTo(origin, [...path, field]).some((one) => this.#isStale(one))) continue;
      if (this.#data.isShared(this.#objectAt(expected.change))) continue;
      const found = this.#hashAt(expected.change);
      if (found === hash || (expected.takesAnyValue && (found ?? oldHash) !== oldHash)) continue;
      if (!this.#isRestored(expected) && !this.#isThere(expected.change)) this.#miss(id, expected);
    }
  }

  #isStale(id: string): boolean {
    return (this.#watched.get(id) ?? this.#refused.get(id))?.field?.isInPlace === true;
  }

  #miss(id: string, expected: Expected): void {
    const [origin, path, key, , , isDeleted] = expected.change;
    const target = this.#objectAt(expected.change);
    const isJob = origin.length + path.length === 1 && origin[0] === DATA;
    const isField = isContainer(target) && typeOf(target) === "Object" && !isDeleted && !isJob;
    const watcher = {
      read: (): void => {
        this.#lastRead = expected;
        if (missing.use === "refused") throw incurable(this.takeRead()!);
        missing.use = "read";
      },
      written: (): void => {
        this.#watched.delete(id);
        // The new value may have been computed from the stale one.
        if (missing.use === "read") this.#awaited.set(id, missing);
      },
    };
    if (isField) this.#unread.stop(target, key as string);
    const field = isField ? StaleField.watch(target, key as string, watcher) : undefined;
    const missing: Missing = { ...expected, rerunsBefore: this.#rerunCount, field, use: "unread" };
    if (field !== undefined) this.#watched.set(id, missing);
    else if (this.#awaited.size < MAX_AWAITED) this.#awaited.set(id, missing);
  }

  #objectAt([origin, path]: Place | Change): unknown {
    return inspecting(() => path.reduce(fieldOf, this.#objects.get(JSON.stringify(origin))));
  }

  #hashAt(change: Change): number | undefined {
    const target = this.#objectAt(change);
    return isContainer(target) ? inspecting(() => this.#data.hashOf(fieldOf(target, change[2]))) : undefined;
  }

  #isThere(change: Change): boolean {
    return this.#hashAt(change) === change[3];
  }
}

/** A replay sees the data only when a call settles, so it is not held to a value that was replaced before that. */
function lasting(notes: readonly Note[]): Map<string, Expected> {
  const expected = new Map<string, Expected>();
  /** The ids of the changes inside attached objects, by the ids of the fields that lead to those. */
  const inside = new Map<string, string[]>();
  for (const note of notes)
    for (const change of note.changes) {
      const { steps, moment } = note;
      const [origin, path, field, hash, oldHash, isDeleted] = change;
      const outer = idsTo(origin, [...path, field]);
      const id = outer.pop()!;
      for (const one of inside.get(id) ?? []) expected.delete(one);
      for (const one of outer) {
        append(inside, one, id);
        if (expected.has(one)) expected.get(one)!.takesAnyValue = true;
      }
      const earlier = expected.get(id);
      expected.set(id, {
        change: [origin, path, field, hash, earlier?.change[4] ?? oldHash, isDeleted],
        note,
        steps,
        takesAnyValue: moment !== "other" && (earlier?.takesAnyValue ?? true),
        isHandlers: moment === "handler" && (earlier?.isHandlers ?? true),
      });
    }
  return expected;
}

/** The id of each field on the way. */
function idsTo(origin: readonly Key[], fields: readonly (Key | null)[]): string[] {
  return fields.map((_, index) => JSON.stringify([origin, fields.slice(0, index + 1)]));
}

function placeOf([[call, ...keys], path, field]: readonly [...Place, Field, ...unknown[]]): string {
  const place = [...keys, ...path, ...(field === null ? [] : [field])].join(".").slice(0, 100);
  if (call === DATA) return JSON.stringify(`job.${place}`);
  return `${place && `${JSON.stringify(place)} in `}the result of ${JSON.stringify(call)}`;
}

function append<Name, Item>(lists: Map<Name, Item[]>, key: Name, item: Item): void {
  if (lists.has(key)) lists.get(key)!.push(item);
  else lists.set(key, [item]);
}
