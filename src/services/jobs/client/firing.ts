/**
 * A worker's part in schedules: it turns the slots that have come into jobs.
 * @module
 */
import type { SessionId } from "../../../kernel/protocol/session.ts";
import type { DueSchedule, WorkReply } from "../machine/calls.ts";
import type { WorkerControl } from "./attempt-control.ts";
import { backOff } from "./connection.ts";
import { slotsToFire } from "./slots.ts";

type FiringWorker = WorkerControl & { wake(): void };

export class Firing {
  readonly #worker: FiringWorker;
  readonly #closing: AbortSignal;
  /** The schedules that are being fired, by name. */
  readonly #names: Set<string> = new Set();
  #retries = 0;

  constructor(worker: FiringWorker, closing: AbortSignal) {
    this.#worker = worker;
    this.#closing = closing;
  }

  fireAll(session: SessionId, { due, date }: WorkReply): void {
    if (due.length === 0 || this.#closing.aborted) return;
    // Schedules that are due together mostly have the same timing, and its slots take a millisecond or two to compute,
    // so we compute them once.
    const computed = new Map<string, number[]>();
    const slotsOf = (schedule: DueSchedule): number[] => {
      const timing = `${schedule.nextAt} ${schedule.timeZone} ${schedule.cron}`;
      if (!computed.has(timing)) computed.set(timing, slotsToFire(schedule, date));
      return computed.get(timing) as number[];
    };
    for (const schedule of due) if (!this.#names.has(schedule.name)) void this.#fire(session, schedule, slotsOf);
  }

  async #fire(session: SessionId, schedule: DueSchedule, slotsOf: (schedule: DueSchedule) => number[]): Promise<void> {
    const { connection, queue } = this.#worker;
    const { name, revision } = schedule;
    this.#names.add(name);
    try {
      await connection.unchecked.fire(
        { name, queue, revision, slots: slotsOf(schedule) },
        { session, timeoutMs: Infinity },
      );
      this.#retries = 0;
    } catch (error) {
      if (!this.#closing.aborted) this.#worker.refused(error);
      if (connection.client.session === session) await backOff(connection, this.#retries++, this.#closing);
    }
    this.#names.delete(name);
    // This schedule may still be due, and so may others that did not fit in the reply.
    this.#worker.wake();
  }
}
