/**
 * Splits long work, such as executing many entries, into *slices*, so that it never blocks the event loop for long. A
 * component does one slice, and requests a `continue` event for the next. The I/O driver has the clock, so it decides
 * how many slices fit into one event-loop iteration.
 * @module
 */
import { type HandlerTime, HandlerTurns, type WorkKind } from "./handler-turns.ts";
import type { Output } from "./output.ts";

/** The most bytes that one step executes or answers. */
const SLICE_BYTES = 128 * 1024;

const UNTIMED: HandlerTime = { spentMs: 0, budgetMs: Number.POSITIVE_INFINITY };

export interface SliceLimits {
  readonly handlerTime?: HandlerTime;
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
  readonly handlerTime: HandlerTime;
  readonly #output: Output;
  readonly #turns: HandlerTurns;
  #isContinuePending = false;

  constructor({ sliceEntries, sliceSessions, handlerTime = UNTIMED }: SliceLimits, output: Output) {
    this.handlerTime = handlerTime;
    this.limits = { sliceEntries, sliceSessions };
    this.#output = output;
    this.#turns = new HandlerTurns(handlerTime);
  }

  get isContinuePending(): boolean {
    return this.#isContinuePending;
  }

  newSlice(): Slice {
    return new Slice(this.limits.sliceEntries);
  }

  /** Runs one slice of handlers, and requests a `continue` if work is left. `run` returns the bytes it processed. */
  runHandlers(kind: WorkKind, hasWork: () => boolean, run: () => number): void {
    for (const slice = this.newSlice(); hasWork(); this.#turns.ran()) {
      if (!this.#turns.mayRun(kind, slice.isFull)) return this.requestContinue();
      slice.add(run());
    }
  }

  /** Asks the driver for a `continue` event. One event serves every component that has work left. */
  requestContinue(when?: "afterSending"): void {
    if (this.#isContinuePending) return;
    this.#isContinuePending = true;
    this.#output.push(when === undefined ? { type: "continue" } : { type: "continue", when });
  }

  continued(): void {
    this.#isContinuePending = false;
    this.#turns.continued();
  }
}
