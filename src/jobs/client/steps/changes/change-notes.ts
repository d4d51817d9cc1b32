/**
 * Notes what changes in a handler's data while its steps run (docs/internals/jobs.md#changes-to-the-data). JavaScript
 * does not say who has made a change, so a note only says when it came.
 * @module
 */
import { unlessThrown } from "../../../../util/unless-thrown.ts";
import { CHANGES_PREFIX } from "../../../machine/journal/notes.ts";
import { MAX_STEP_RESULT_BYTES } from "../../../machine/limits.ts";
import type { AttemptControl } from "../../attempt-control.ts";
import { isContainer } from "../../contents.ts";
import { capture } from "../../values.ts";
import type { JournalLink } from "../journal-link.ts";
import { MICROTASK } from "../microtask.ts";
import { describe, objectsIn, type Returned } from "./restoring.ts";
import { type Change, DATA, inspecting, type WatchedData } from "./watched-data.ts";

/**
 * When a change came. The handler goes on in the microtasks after it has begun a step (`start`) or received a result
 * (`reaction`), so a change in those may be its own. Each result comes in a task of its own, so a reaction is the
 * handler's alone (`handler`), unless there is a sign that the result has woken a step too.
 */
export type Moment = "start" | "handler" | "reaction" | "other";

export interface Note {
  /** The call that had settled last, or `DATA`. */
  readonly after: string;
  /** The steps that were running. It is empty if they were too many to list. */
  readonly steps: readonly string[];
  readonly moment: Moment;
  readonly changes: readonly Change[];
  /** In a note of its own, which precedes the step's record. */
  readonly returned?: Returned;
}

/** The contents of an object before one change. */
interface Earlier {
  readonly value: object;
  readonly old: ArrayLike<unknown>;
  readonly moment: Moment;
  readonly wasAlone: boolean;
}

/** How far the run was when a step's first try began. */
interface Begun {
  readonly earlier: number;
  readonly notes: number;
  readonly look: number;
}

/** A step that awaits nothing has ended within `start`, which saves a comparison. */
export const MICROTASKS: Readonly<Record<Exclude<Moment, "other">, number>> = { start: 3, handler: 32, reaction: 32 };
const MAX_LISTED_STEPS = 8;
/** Notes must leave a job's records and bytes to its steps, so it gets no more than these allow. */
const MAX_BYTES_OF_JOB = 1024 * 1024;
const MIN_BYTES_OF_NOTE = 200;
const MAX_EARLIER_PARTS = 2_000_000;

export class ChangeNotes {
  readonly #data: WatchedData;
  readonly #attempt: AttemptControl;
  /** How many tries of each step have not ended. They count even after their time limits. */
  readonly #running: Map<string, number> = new Map();
  /** Those of `#running` whose failures the handler has received. */
  #failed: Set<string> | undefined;
  #after = DATA;
  #moment: Moment = "other";
  #microtasksLeft = 0;
  #mayWakeSteps = false;
  /** A step that runs again makes its changes again. So a note waits here until one of its steps has finished. */
  readonly #held: { readonly note: Note; readonly bytes: number }[] = [];
  /** How many of `#held` no longer wait. */
  #due = 0;
  #written = 0;
  #freeBytes = MAX_BYTES_OF_JOB;
  /** The steps that may still return. */
  readonly #begun: Map<string, Begun> = new Map();
  #earlier: Earlier[] = [];
  #earlierParts = 0;
  /** The steps whose results an earlier run has described. It may have ended before it could record them. */
  #described: Set<string> | undefined;
  /** The steps that begin together share a note. These changes wait for it. */
  readonly #atStart: Change[] = [];
  /** The objects that a step has attached and returned, with that step. A replay has copies in their place. */
  #copied: WeakMap<object, string> | undefined;

  constructor(data: WatchedData, attempt: AttemptControl) {
    this.#data = data;
    this.#attempt = attempt;
  }

  /** For a note of an earlier run. */
  inherit(note: unknown): void {
    this.#freeBytes -= Math.max(MIN_BYTES_OF_NOTE, capture(note, "the note", Infinity).bytes);
    const { returned } = note as Note;
    if (returned !== undefined) (this.#described ??= new Set()).add(returned.step);
  }

  /** A step has used the promise of one of the handler's calls. */
  awaitedInStep(): void {
    this.#mayWakeSteps = true;
  }

  /** Call before the step's function. */
  began(step: string, isNested: boolean): void {
    this.#data.stepBegan();
    if (isNested) this.#stepRuns();
    if (this.#running.size === 0) this.#lookBetweenSteps();
    else if (this.#moment !== "start") this.#look();
    else if (this.#freeBytes > 0)
      for (const change of this.#data.takeChanges(this.#keepEarlier)) this.#atStart.push(change);
    if (!this.#begun.has(step))
      this.#begun.set(step, { earlier: this.#earlier.length, notes: this.#noteCount, look: this.#data.looks });
    this.#running.set(step, (this.#running.get(step) ?? 0) + 1);
    if (!isNested) this.#enter("start");
  }

  /** Call when the handler asks for a wait, at which the run may end. */
  waits(): void {
    if (this.#copied !== undefined && this.#running.size === 0) this.#lookBetweenSteps();
  }

  ended(step: string): void {
    this.#stepRuns();
    this.#look();
    const tries = this.#running.get(step)! - 1;
    if (tries > 0) this.#running.set(step, tries);
    else this.#running.delete(step);
  }

  /** Call before `finished`, with the very value that is being recorded. */
  returned(step: string, result: unknown): void {
    const { earlier = Infinity, notes = this.#noteCount } = this.#begun.get(step) ?? {};
    // The notes that have used up the job's bytes would fail a replay without this one.
    const mayHaveChanges = earlier < this.#earlier.length && this.#freeBytes > -MAX_BYTES_OF_JOB;
    const found = mayHaveChanges ? unlessThrown(() => inspecting(() => this.#changedIn(result, step))) : undefined;
    if (found === undefined && !this.#described?.has(step)) return;
    const returned = { step, notes: this.#noteCount - notes, isSure: true, objects: [], ...found };
    this.#hold({ after: this.#after, steps: [step], moment: "other", changes: [], returned });
  }

  /** Call before the handler gets the end of a call. */
  settling(call: string): void {
    this.#look();
    this.#after = call;
    if (this.#running.size > 0) this.#enter(this.#mayWakeSteps ? "reaction" : "handler");
  }

  /** The step will not run again, unless its error ends the attempt. */
  finished(step: string): void {
    this.#begun.delete(step);
    if (this.#begun.size === 0 && this.#earlier.length > 0) this.#forgetEarlier();
    if (this.#running.has(step)) (this.#failed ??= new Set()).add(step);
    const last = this.#held.findLastIndex(({ note: { steps } }) => steps.length === 0 || steps.includes(step));
    this.#due = Math.max(this.#due, last + 1);
  }

  /** A note travels as a nested step, which every version of the machine stores and every worker passes over. */
  writeDue(link: JournalLink): void {
    if (this.#due === 0) return;
    for (const { note, bytes } of this.#held.splice(0, this.#due)) {
      const name = `${CHANGES_PREFIX}${this.#attempt.taken.token}.${this.#written++}`;
      link.write({ name, kind: "step", isNested: true, value: note }, bytes);
    }
    this.#due = 0;
  }

  get #noteCount(): number {
    return this.#written + this.#held.length;
  }

  #changedIn(result: unknown, step: string): Pick<Returned, "isSure" | "objects"> | undefined {
    if (!isContainer(result)) return undefined;
    const { earlier, look } = this.#begun.get(step)!;
    const inResult = objectsIn(result);
    const before = new Map<object, ArrayLike<unknown>>();
    const returned: typeof inResult = new Map();
    let isSure = true;
    for (const { value, old, moment, wasAlone } of this.#earlier.slice(earlier)) {
      if (!before.has(value)) before.set(value, old);
      if (moment === "handler" || !inResult.has(value)) continue;
      returned.set(value, inResult.get(value)!);
      isSure &&= moment === "start" && wasAlone;
    }
    if (returned.size === 0) return undefined;
    // The step may have changed those too. A replay that restored only the others would go on with a mixture.
    for (const value of inResult.keys()) if (this.#data.isUnwatched(value)) return undefined;
    const added = new Map<object, number>();
    const objects = describe(returned, before, this.#data, look, added);
    for (const value of added.keys()) (this.#copied ??= new WeakMap()).set(value, step);
    return { isSure, objects };
  }

  /** These changes are the handler's own. But it may reach one of `#copied` through a variable, and miss the copy. */
  #lookBetweenSteps(): void {
    if (this.#copied === undefined || this.#freeBytes <= 0) return this.#data.skipChanges();
    let step: string | undefined;
    const changes = this.#data.takeChanges((value) => {
      step = this.#copied!.get(value) ?? step;
      return this.#copied!.has(value);
    });
    if (changes.length === 0) return;
    this.#hold({ after: this.#after, steps: [step!], moment: "reaction", changes });
    this.#due = this.#held.length;
  }

  #forgetEarlier(): void {
    this.#begun.clear();
    this.#earlier = [];
    this.#earlierParts = 0;
  }

  readonly #keepEarlier = (value: object, old: ArrayLike<unknown>): true => {
    this.#earlier.push({ value, old, moment: this.#moment, wasAlone: this.#running.size === 1 });
    this.#earlierParts += 8 + old.length / (ArrayBuffer.isView(old) ? 8 : 1);
    if (this.#earlierParts > MAX_EARLIER_PARTS) this.#forgetEarlier();
    return true;
  };

  #stepRuns(): void {
    if (this.#moment === "handler") this.#moment = "reaction";
  }

  #enter(moment: keyof typeof MICROTASKS): void {
    const isCounting = this.#moment !== "other";
    this.#moment = moment;
    this.#microtasksLeft = Math.max(this.#microtasksLeft, MICROTASKS[moment]);
    if (!isCounting) this.#countMicrotasks();
  }

  readonly #countMicrotasks = (): void => {
    if (this.#running.size > 0 && this.#microtasksLeft-- > 0) return void MICROTASK.then(this.#countMicrotasks);
    this.#look();
    this.#moment = "other";
    this.#microtasksLeft = 0;
  };

  #look(): void {
    if (this.#running.size === 0 || this.#freeBytes <= 0) return;
    const changes = this.#atStart.splice(0).concat(this.#data.takeChanges(this.#keepEarlier));
    if (changes.length === 0) return;
    const steps = this.#running.size > MAX_LISTED_STEPS ? [] : [...this.#running.keys()];
    this.#hold({ after: this.#after, steps, moment: this.#moment, changes });
    if (steps.some((step) => this.#failed?.has(step))) this.#due = this.#held.length;
  }

  /** Splits a note that does not fit into a command. */
  #hold(note: Note): void {
    const maxBytes = Math.min(MAX_STEP_RESULT_BYTES, this.#attempt.owner.connection.batchBytes);
    const bytes = unlessThrown(() => capture(note, "the note", maxBytes).bytes);
    const { changes } = note;
    if (bytes !== undefined) {
      this.#freeBytes -= Math.max(MIN_BYTES_OF_NOTE, bytes);
      this.#held.push({ note, bytes });
    } else if (changes.length > 1)
      for (const half of [changes.slice(0, changes.length >> 1), changes.slice(changes.length >> 1)])
        if (this.#freeBytes > 0) this.#hold({ ...note, changes: half });
  }
}
