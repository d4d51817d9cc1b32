/**
 * Long work runs in slices, so that it never blocks the event loop for long. A component does one slice and requests a
 * `continue` event. The I/O driver has the clock, so it decides how many slices fit in one event-loop iteration.
 * @module
 */
import type { Output } from "./output.ts";

/** The most bytes that one step executes or answers. */
const SLICE_BYTES = 128 * 1024;

/** What the machines' code has taken of this event-loop iteration, as the driver has measured it. */
export interface HandlerTime {
  readonly spentMs: number;
  /** Further handlers must wait for a `continue`, or together they would keep the node from its heartbeats. */
  readonly isUsedUp: boolean;
}

const UNTIMED: HandlerTime = { spentMs: 0, isUsedUp: false };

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
  readonly #time: HandlerTime;
  #count = 0;
  #bytes = 0;

  constructor(maxCount: number, time: HandlerTime = UNTIMED) {
    this.#time = time;
    this.#maxCount = maxCount;
  }

  get isFull(): boolean {
    return this.#count >= this.#maxCount || this.#bytes >= SLICE_BYTES || this.#time.isUsedUp;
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
  #isContinuePending = false;

  constructor({ sliceEntries, sliceSessions, handlerTime = UNTIMED }: SliceLimits, output: Output) {
    this.handlerTime = handlerTime;
    this.limits = { sliceEntries, sliceSessions };
    this.#output = output;
  }

  get isContinuePending(): boolean {
    return this.#isContinuePending;
  }

  newSlice(): Slice {
    return new Slice(this.limits.sliceEntries);
  }

  /** A slice of commands or queries. It may be full from the start. */
  newHandlerSlice(): Slice {
    return new Slice(this.limits.sliceEntries, this.handlerTime);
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
