/**
 * The runs that a worker has suspended lately. Their handlers may be busy with something that the worker cannot see.
 *
 * If such a handler makes a call, returns or throws, its run was suspended too soon, and the worker wakes the job. A
 * handler may also do that in reaction to the abort of `job.signal`, which would wake the job again and again. So when
 * a resumed run suspends, its signal is aborted only later.
 * @module
 */
import type { Environment, Timer } from "../../../kernel/protocol/environment.ts";
import type { AttemptOutcome } from "../machine/calls.ts";
import { TIMEOUTS } from "./timeouts.ts";

const MAX_RUNS = 10_000;

interface SuspendedRun {
  readonly token: bigint;
  readonly until: number;
  /** Set if the handler's signal has not been aborted yet. */
  readonly abort: (() => void) | undefined;
}

export class SuspendedRuns {
  /** The reports that wake jobs. They need no attempt, so they outlast a session. */
  readonly wakes: AttemptOutcome[] = [];
  /** By the job's id, oldest first. */
  readonly #runs: Map<string, SuspendedRun> = new Map();
  readonly #timers: Environment;
  #timer: Timer | undefined;

  constructor(timers: Environment) {
    this.#timers = timers;
  }

  add(id: string, token: bigint, abort: (() => void) | undefined): void {
    this.#runs.set(id, { token, until: this.#timers.now() + TIMEOUTS.stragglerMs, abort });
    if (this.#timer === undefined || this.#runs.size > MAX_RUNS) this.#expire();
  }

  delete(id: string): void {
    const run = this.#runs.get(id);
    this.#runs.delete(id);
    run?.abort?.();
  }

  wake(id: string, token: bigint, ms: number): void {
    this.wakes.push({ id, token, ok: false, next: { type: "resume", ms } });
    if (this.#runs.get(id)?.token === token) this.delete(id);
  }

  /** The worker will not hear of these handlers again, so another one replays them. */
  close(wakesJobs: boolean): void {
    this.#timer?.cancel();
    for (const [id, { token }] of this.#runs) {
      if (wakesJobs) this.wake(id, token, 0);
      else this.delete(id);
    }
  }

  #expire(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const [id, { until }] of this.#runs) {
      const leftMs = until - this.#timers.now();
      // Freeing capacity for many at once keeps a busy worker from coming here for each job.
      if (leftMs > 0 && this.#runs.size <= 0.9 * MAX_RUNS) {
        this.#timer = this.#timers.setTimer(Math.max(leftMs, TIMEOUTS.windDownMs), () => this.#expire(), true);
        return;
      }
      this.delete(id);
    }
  }
}
