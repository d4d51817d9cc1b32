/**
 * Postpones a machine's next `tick` after a tick has found a job queue full, because repeating it at once would only
 * fill the log. The wait is local to this node: it affects when a primary appends a tick entry, and never how an entry
 * is executed.
 * @module
 */
import type { Viewstamp } from "../../protocol/view.ts";
import type { Outbox } from "../contracts/services.ts";
import { retryDelayMs } from "./hook-failures.ts";
import type { MachineInstance } from "./instance.ts";

/** What a machine's `deadline` and `calendarDeadline` have returned. */
export type Deadlines = readonly [time: number, date: number];

export class QueueWait {
  readonly #machine: MachineInstance;
  readonly #tick: Viewstamp;
  readonly #isStillFull: () => boolean;
  /**
   * The tick's deadlines if it was rolled back. Otherwise it added its jobs, and must wait until the queue has space.
   */
  readonly #undoneFor: Deadlines | undefined;
  readonly #retries: number;

  /** Returns `undefined` unless the tick that has just ended found a queue full. */
  static after(
    machine: MachineInstance,
    outbox: Outbox | undefined,
    deadlines: Deadlines,
    earlier: QueueWait | undefined,
  ): QueueWait | undefined {
    if (outbox?.isStillFull === undefined) return undefined;
    const retries = earlier === undefined ? 0 : earlier.#retries + 1;
    return new QueueWait(machine, outbox.isStillFull, outbox.isRefused ? deadlines : undefined, retries);
  }

  private constructor(
    machine: MachineInstance,
    isStillFull: () => boolean,
    undoneFor: Deadlines | undefined,
    retries: number,
  ) {
    this.#machine = machine;
    this.#tick = machine.step.viewstamp;
    this.#isStillFull = isStillFull;
    this.#undoneFor = undoneFor;
    this.#retries = retries;
  }

  /** True if the queue has space, or if the deadline has changed: the tick for a new deadline may add no job. */
  isOver(deadlines: Deadlines): boolean {
    const hasMoved = this.#undoneFor?.some((time, at) => time !== deadlines[at]) === true;
    return hasMoved || !this.#isStillFull();
  }

  /**
   * The delay before retrying the tick although the queue is full; `undefined` for no retry. A retry is useful only
   * after a command has run, which may have made the job unnecessary without changing the deadline.
   */
  get retryMs(): number | undefined {
    const hasChanged = this.#machine.step.viewstamp !== this.#tick;
    return this.#undoneFor !== undefined && hasChanged ? retryDelayMs(this.#retries) : undefined;
  }
}
