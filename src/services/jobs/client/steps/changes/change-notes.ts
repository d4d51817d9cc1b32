/**
 * Notes what changes in a handler's data while its steps run. JavaScript does not say who has made a change, so a note
 * only says when it came.
 *
 * A note has the path and a hash of each changed field, and the steps that were running. A replay then shows who made
 * the change: it repeats the handler's changes, and not those of a finished step (`change-check.ts`).
 * @module
 */
import { unlessThrown } from "../../../../../kernel/util/unless-thrown.ts";
import { CHANGES_PREFIX } from "../../../machine/journal/notes.ts";
import { MAX_STEP_RESULT_BYTES } from "../../../machine/limits.ts";
import type { AttemptControl } from "../../attempt-control.ts";
import { capture } from "../../values.ts";
import type { JournalLink } from "../journal-link.ts";
import { MICROTASK } from "../microtask.ts";
import { type Change, DATA, type WatchedData } from "./watched-data.ts";

/**
 * When a change came. The handler goes on in the microtasks after it has begun a step (`start`) or received a result
 * (`reaction`), so a change in those may be its own.
 */
export type Moment = "start" | "reaction" | "other";

export interface Note {
  /** The call that had settled last, or `DATA`. */
  readonly after: string;
  /** The steps that were running. It is empty if they were too many to list. */
  readonly steps: readonly string[];
  readonly moment: Moment;
  readonly changes: readonly Change[];
}

/** A step that awaits nothing has ended within `start`, which saves a comparison. */
const MICROTASKS = { start: 3, reaction: 32 };
const MAX_LISTED_STEPS = 8;
/** Notes must leave a job's records and bytes to its steps, so it gets no more than these allow. */
const MAX_BYTES_OF_JOB = 1024 * 1024;
const MIN_BYTES_OF_NOTE = 200;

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
  /** A step that runs again makes its changes again. So a note waits here until one of its steps has finished. */
  readonly #held: { readonly note: Note; readonly bytes: number }[] = [];
  /** How many of `#held` no longer wait. */
  #due = 0;
  #written = 0;
  #freeBytes = MAX_BYTES_OF_JOB;

  constructor(data: WatchedData, attempt: AttemptControl) {
    this.#data = data;
    this.#attempt = attempt;
  }

  /** For a note of an earlier run. */
  inherit(note: unknown): void {
    this.#freeBytes -= Math.max(MIN_BYTES_OF_NOTE, capture(note, "the note", Infinity).bytes);
  }

  /** Call before the step's function. */
  began(step: string, isNested: boolean): void {
    this.#data.stepBegan();
    if (this.#running.size === 0) this.#data.skipChanges();
    else if (this.#moment !== "start") this.#look();
    this.#running.set(step, (this.#running.get(step) ?? 0) + 1);
    if (!isNested) this.#enter("start");
  }

  ended(step: string): void {
    this.#look();
    const tries = this.#running.get(step)! - 1;
    if (tries > 0) this.#running.set(step, tries);
    else this.#running.delete(step);
  }

  /** Call before the handler gets the end of a call. */
  settling(call: string): void {
    this.#look();
    this.#after = call;
    if (this.#running.size > 0) this.#enter("reaction");
  }

  /** The step will not run again, unless its error ends the attempt. */
  finished(step: string): void {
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
    const changes = this.#data.takeChanges();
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
