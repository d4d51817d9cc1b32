/**
 * Checks that a replay repeats the changes that earlier runs have noted. It repeats the handler's own by itself, and
 * never those of a finished step.
 *
 * Before a replay makes a call that has no record, commits or returns, it looks for the noted hashes. A missing change
 * fails the job, unless one of its steps is running again. The worker does not write the change back from the step's
 * result, because it would have to guess which changes a parallel branch repeats, and which objects are shared.
 *
 * The check is not exact. It misses a step's change if other code gives the field the same value in the replay, as when
 * both add 1. It also misses changes beyond the bounds of `watched-data.ts` and `change-notes.ts`, and accepts any new
 * value for a change that came in the microtasks in which the handler itself may have been running.
 * @module
 */
import { callOf, isChangeNote } from "../../../machine/journal/notes.ts";
import type { JournalRecord } from "../../../machine/workers/reports.ts";
import { isContainer, typeOf } from "../../contents.ts";
import { incurable } from "../../failures.ts";
import { lostChange, readLostChange } from "../misuses.ts";
import type { Replay } from "../replay.ts";
import type { Note } from "./change-notes.ts";
import { StaleField } from "./stale-field.ts";
import { type Change, DATA, fieldOf, inspecting, type Key, type WatchedData } from "./watched-data.ts";

/** Each is looked for at every call, and one is enough to fail the job. */
const MAX_AWAITED = 100;

interface Expected {
  readonly change: Change;
  readonly steps: readonly string[];
  /** If the handler may have made the change, any new value will do. It may have written the time. */
  takesAnyValue: boolean;
}

interface Missing extends Expected {
  /** How many steps had begun to run again when the change was due. */
  readonly rerunsBefore: number;
  readonly field: StaleField | undefined;
  /** A field that is `refused` throws when it is read. */
  use: "unread" | "read" | "refused";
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

  constructor(data: WatchedData, replay: Replay) {
    this.#data = data;
    this.#replay = replay;
  }

  get hasRefusedFields(): boolean {
    return this.#refused.size > 0;
  }

  /** Call for each record of the earlier runs, from the first note on. */
  inherit(record: JournalRecord, index: number): void {
    if (record.kind === "history" || record.state === "forgotten") this.#forgottenAt.set(callOf(record), index);
    else if (isChangeNote(record) && record.state === "done")
      this.#inherited.push({ note: record.value as Note, index });
  }

  /** Call at the handler's first call. */
  begin(job: object): void {
    for (const { note, index } of this.#inherited.splice(0)) {
      const isForgotten = (call: string): boolean => (this.#forgottenAt.get(call) ?? -1) > index;
      const finished = note.steps.filter((step) => this.#hasEnd(step) && !isForgotten(step));
      // A step that runs again starts over, and so does the handler's reaction to its error.
      if (note.steps.length > 0 && finished.length === 0) continue;
      if (note.moment === "reaction" && isForgotten(note.after)) continue;
      this.#unchecked.add(note);
      append(this.#following, note.after, note);
      for (const step of finished) if (this.#replay.entry(step)!.index > index) append(this.#preceding, step, note);
      for (const [origin] of note.changes) append(this.#origins, origin[0] as string, origin);
    }
    this.received(DATA, job);
  }

  asked(call: string, isStep: boolean): void {
    if (isStep && !this.#hasEnd(call)) this.#reruns.set(call, this.#rerunCount++);
    this.#lookAgain();
  }

  /** Call before a call settles. The handler has then had its chance to repeat the changes that came before. */
  settling(call: string): void {
    this.#lookAgain();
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
  }

  #hasEnd(call: string): boolean {
    const state = this.#replay.entry(call)?.record.state;
    return state === "done" || state === "failed";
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
      const [origin, path, field, hash, oldHash] = expected.change;
      // This run has not received the object, or has a field on the way to it that is stale itself.
      if (!isContainer(this.#objects.get(JSON.stringify(origin)))) continue;
      if (idsTo(origin, [...path, field]).some((one) => this.#isStale(one))) continue;
      const found = this.#hashAt(expected.change);
      // A shared object has kept the change, and other code may have made further ones.
      const takesAnyValue = expected.takesAnyValue || this.#data.isShared(this.#targetOf(expected.change));
      if (found !== hash && !(takesAnyValue && (found ?? oldHash) !== oldHash)) this.#miss(id, expected);
    }
  }

  #isStale(id: string): boolean {
    return (this.#watched.get(id) ?? this.#refused.get(id))?.field?.isInPlace === true;
  }

  #miss(id: string, expected: Expected): void {
    const [origin, path, key, , , isDeleted] = expected.change;
    const target = this.#targetOf(expected.change);
    const isJob = origin.length + path.length === 1 && origin[0] === DATA;
    const isField = isContainer(target) && typeOf(target) === "Object" && !isDeleted && !isJob;
    const watcher = {
      read: (): void => {
        this.#lastRead = expected;
        if (missing.use === "refused") {
          // The handler may catch the error, and must not go on without the change.
          this.#awaited.set(id, missing);
          throw incurable(this.takeRead()!);
        }
        missing.use = "read";
      },
      written: (): void => {
        this.#watched.delete(id);
        // The new value may have been computed from the stale one.
        if (missing.use === "read") this.#awaited.set(id, missing);
      },
    };
    const field = isField ? StaleField.watch(target, key as string, watcher) : undefined;
    const missing: Missing = { ...expected, rerunsBefore: this.#rerunCount, field, use: "unread" };
    if (field !== undefined) this.#watched.set(id, missing);
    else if (this.#awaited.size < MAX_AWAITED) this.#awaited.set(id, missing);
  }

  #targetOf([origin, path]: Change): unknown {
    return inspecting(() => path.reduce(fieldOf, this.#objects.get(JSON.stringify(origin))));
  }

  #hashAt(change: Change): number | undefined {
    const target = this.#targetOf(change);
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
  for (const { changes, steps, moment } of notes)
    for (const change of changes) {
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
        steps,
        takesAnyValue: moment !== "other" && (earlier?.takesAnyValue ?? true),
      });
    }
  return expected;
}

/** The id of each field on the way. */
function idsTo(origin: readonly Key[], fields: readonly (Key | null)[]): string[] {
  return fields.map((_, index) => JSON.stringify([origin, fields.slice(0, index + 1)]));
}

function placeOf([[call, ...keys], path, field]: Change): string {
  const place = [...keys, ...path, ...(field === null ? [] : [field])].join(".").slice(0, 100);
  if (call === DATA) return JSON.stringify(`job.${place}`);
  return `${place && `${JSON.stringify(place)} in `}the result of ${JSON.stringify(call)}`;
}

function append<Item>(lists: Map<string, Item[]>, key: string, item: Item): void {
  lists.getOrInsert(key, []).push(item);
}
