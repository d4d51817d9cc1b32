/**
 * Holds the answers to clients, in order, while a record of the tables is being written. That write is not synced, so
 * it usually ends in the same event-loop iteration.
 * @module
 */
import type { Done } from "../protocol/storage.ts";

/** The record only checks a replay, so the answers go ahead of it rather than fill the memory while a disk hangs. */
const MAX_HELD = 20_000;

export class AnswerGate {
  /** The records are numbered from 1. */
  #issued = 0;
  #awaited = 0;
  #written = 0;
  #held: { readonly after: number; readonly send: () => void }[] = [];

  get isOpen(): boolean {
    return this.#written >= this.#awaited;
  }

  /** Returns the callback for the next record. It stands for earlier ones too, which the storage may skip. */
  until(isAwaited: boolean, done: Done): Done {
    const record = ++this.#issued;
    if (isAwaited) this.#awaited = record;
    return (error) => {
      this.#release(record);
      done(error);
    };
  }

  /** Sends at once if no record is awaited. */
  hold(send: () => void): void {
    if (this.isOpen) send();
    else if (this.#held.push({ after: this.#awaited, send }) > MAX_HELD) this.open();
  }

  open(): void {
    this.#release(this.#issued);
  }

  #release(record: number): void {
    this.#written = Math.max(this.#written, record);
    const count = this.#held.findLastIndex(({ after }) => after <= this.#written) + 1;
    for (const { send } of this.#held.splice(0, count)) send();
  }
}
