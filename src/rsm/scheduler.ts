/**
 * Long work runs in slices, so that it never blocks the event loop for long. A component does one slice and requests a
 * `continue` event. The I/O driver has the clock, so it decides how many slices fit in one event-loop iteration.
 * @module
 */
import type { Output } from "./output.ts";

/** The most bytes that one step executes or answers. */
const SLICE_BYTES = 128 * 1024;

export interface SliceLimits {
  /** The most entries that one step executes, and the most reads that it answers. */
  readonly sliceEntries: number;
  /** The most sessions that one scan for expired sessions visits before it yields. */
  readonly sliceSessions: number;
}

/** The work budget of one step. */
export class Slice {
  readonly #maxCount: number;
  #count = 0;
  #bytes = 0;

  constructor(maxCount: number) {
    this.#maxCount = maxCount;
  }

  get isFull(): boolean {
    return this.#count >= this.#maxCount || this.#bytes >= SLICE_BYTES;
  }

  add(bytes: number): void {
    this.#count++;
    this.#bytes += bytes;
  }
}

export class SliceScheduler {
  readonly limits: SliceLimits;
  readonly #output: Output;
  #isContinuePending = false;

  constructor({ sliceEntries, sliceSessions }: SliceLimits, output: Output) {
    this.limits = { sliceEntries, sliceSessions };
    this.#output = output;
  }

  get isContinuePending(): boolean {
    return this.#isContinuePending;
  }

  newSlice(): Slice {
    return new Slice(this.limits.sliceEntries);
  }

  /** Asks the driver for a `continue` event. One event serves every component that has work left. */
  requestContinue(when?: "afterSending"): void {
    if (this.#isContinuePending) return;
    this.#isContinuePending = true;
    this.#output.push(when === undefined ? { type: "continue" } : { type: "continue", when });
  }

  continued(): void {
    this.#isContinuePending = false;
  }
}
