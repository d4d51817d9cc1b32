/**
 * How a job waits for room for the jobs that it leaves behind. It keeps its attempt, because another run would repeat
 * the handler's effects. The wait is bounded, since that attempt may itself hold up the jobs that would make room.
 * @module
 */
import { hasCode } from "../../protocol/errors.ts";
import { STATE_IS_FULL } from "../../protocol/memory-uses.ts";
import type { AttemptControl } from "./attempt-control.ts";
import { backOff } from "./connection.ts";
import { TIMEOUTS } from "./timeouts.ts";

export class RoomWait {
  readonly #attempt: AttemptControl;
  readonly #until: number;
  #retries = 0;

  constructor(attempt: AttemptControl) {
    this.#attempt = attempt;
    this.#until = attempt.owner.connection.timers.now() + TIMEOUTS.roomMs;
  }

  /** Returns whether to ask again. The time limit does not run meanwhile. */
  async pause(): Promise<boolean> {
    const attempt = this.#attempt;
    const { connection } = attempt.owner;
    if (!attempt.isLive || connection.timers.now() >= this.#until) return false;
    attempt.stopTimeLimit();
    await backOff(connection, this.#retries++, attempt.job.signal);
    if (attempt.isHandlerRunning) attempt.restartTimeLimit();
    return attempt.isLive;
  }
}

/** The refusal at `maxWaiting` has the same code, but handlers use that one to shed load. */
export function isLackOfRoom(error: unknown): boolean {
  return hasCode(error, "QuotaExceeded") && Object(Object(error).data).max === undefined;
}

/** Whether the whole quota is used up, and not only the part for new jobs. */
export function isStateFull(error: unknown): boolean {
  return String(error).includes(STATE_IS_FULL);
}
