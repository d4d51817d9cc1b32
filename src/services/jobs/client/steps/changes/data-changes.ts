/**
 * Detects a step that modifies `job.data` or an earlier step's result. A replay skips finished steps, so it would
 * silently lose such a change.
 *
 * The code that executes a job's handler reports each call and each result to this class, which coordinates three
 * parts: `WatchedData` finds the changes, `ChangeNotes` records them in the job's journal, and `ChangeCheck` verifies
 * that a replay repeats them.
 * @module
 */
import { isChangeNote } from "../../../machine/journal/notes.ts";
import type { JournalRecord } from "../../../machine/workers/reports.ts";
import type { AttemptControl } from "../../attempt-control.ts";
import type { Replay } from "../replay.ts";
import { ChangeCheck } from "./change-check.ts";
import { ChangeNotes } from "./change-notes.ts";
import { WatchedData } from "./watched-data.ts";

export class DataChanges {
  readonly notes: ChangeNotes;
  /** Exists only if the journal has notes of changes from an earlier execution of the handler. */
  check: ChangeCheck | undefined;
  readonly #data: WatchedData = new WatchedData();
  readonly #replay: Replay;
  /** The job, until the handler's first call begins the watch of its data. */
  #job: AttemptControl["job"] | undefined;

  constructor(attempt: AttemptControl, replay: Replay) {
    this.notes = new ChangeNotes(this.#data, attempt);
    this.#replay = replay;
    this.#job = attempt.job;
  }

  /** Call for each journal record from earlier executions of the handler, after it was added to the replay. */
  inherit(record: JournalRecord): void {
    if (isChangeNote(record)) {
      this.check ??= new ChangeCheck(this.#data, this.#replay);
      this.notes.inherit(record.value);
    }
    this.check?.inherit(record, this.#replay.length - 1);
  }

  asked(call: string, isStep: boolean): void {
    if (this.#job !== undefined) {
      this.#data.addJob(this.#job);
      this.check?.begin(this.#job);
      this.#job = undefined;
    }
    this.check?.asked(call, isStep);
  }

  /** Call before the handler gets the end of a call. A nested step's value goes only to the step around it. */
  settled(call: string, value: unknown, isNested: boolean): void {
    if (!isNested) this.notes.settling(call);
    this.check?.settling(call);
    if (isNested) return;
    this.check?.received(call, value);
    this.#data.addResult(call, value);
  }
}
