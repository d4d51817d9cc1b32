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
   * The deadlines of the tick, if it was undone. A tick that has added its jobs must not run again while the queue is
   * full.
   */
  readonly #undoneFor: Deadlines | undefined;
  readonly #retries: number;

  /** `undefined` unless the tick that has just ended has met a full queue. */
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

  /** The tick of another deadline may add no job. */
  isOver(deadlines: Deadlines): boolean {
    const hasMoved = this.#undoneFor?.some((time, at) => time !== deadlines[at]) === true;
    return hasMoved || !this.#isStillFull();
  }

  /**
   * How long after the tick to try it again while the queue is full; `undefined` for never. A command may have removed
   * the reason for the job, and left the deadline as it was.
   */
  get retryMs(): number | undefined {
    const hasChanged = this.#machine.step.viewstamp !== this.#tick;
    return this.#undoneFor !== undefined && hasChanged ? retryDelayMs(this.#retries) : undefined;
  }
}
