/**
 * `advance` and `drain` of `openTest`: they decide when the application is at rest, and move time only then.
 * @module
 */
import { sleep } from "../kernel/client/aborts.ts";
import { closedError } from "../kernel/client/errors.ts";
import type { Environment } from "../kernel/protocol/environment.ts";
import { ViewstampError } from "../kernel/protocol/errors.ts";
import type { TestClock } from "./clock.ts";
import type { TestEngine } from "./engine.ts";

interface RunningJob {
  readonly id: string;
}

export interface DriverParts {
  readonly real: Environment;
  readonly clock: TestClock;
  readonly engine: TestEngine;
  /** One object for each attempt whose handler is running. */
  readonly runningJobs: () => readonly RunningJob[];
  readonly handlerWaitMs: number;
  readonly timeoutMs: number;
}

/** What an iteration of the event loop counts towards `timeoutMs`, in case fake timers have stopped the real clock. */
const ITERATION_MS = 0.01;

export class Driver {
  readonly #parts: DriverParts;
  /** For how many real milliseconds time has stood still for each attempt. */
  readonly #waitedMs: WeakMap<RunningJob, number> = new WeakMap();
  /** Where the clock will be when all calls of `advance` have ended. */
  #targetMs = 0;

  constructor(parts: DriverParts) {
    this.#parts = parts;
  }

  async advance(ms: number): Promise<void> {
    const { clock, engine, handlerWaitMs } = this.#parts;
    const end = (this.#targetMs += ms);
    try {
      for (;;) {
        await this.settle("advance", handlerWaitMs);
        if (engine.nextDeadline <= clock.elapsedMs)
          throw new ViewstampError(
            "MachineFailed",
            "time cannot advance, because a machine's tick does not move its deadline",
          );
        const next = Math.ceil(Math.min(engine.nextDeadline, clock.nextTimerAt));
        if (clock.elapsedMs >= end && next > end) return;
        clock.moveTo(Math.min(next, end));
        engine.catchUp();
      }
    } catch (error) {
      this.#targetMs = clock.elapsedMs;
      throw error;
    }
  }

  /** Waits until no call is in progress, and each running handler has had `handlerWaitMs`. */
  async settle(what: string, handlerWaitMs: number): Promise<void> {
    const { real, clock, engine, runningJobs, timeoutMs } = this.#parts;
    const startedAt = real.now();
    for (let countedMs = 0; ; countedMs += ITERATION_MS) {
      await new Promise<void>((resolve) => real.afterIteration(resolve));
      if (engine.isClosed) throw closedError(false);
      const awaited = runningJobs().filter((job) => (this.#waitedMs.get(job) ?? 0) < handlerWaitMs);
      if (clock.isIdle && awaited.length === 0) return;
      if (Math.max(countedMs, real.now() - startedAt) > timeoutMs) throw stillBusy(what, timeoutMs, awaited);
      if (!clock.isIdle) continue;
      await waitOneMs(real);
      countedMs++;
      for (const job of awaited) this.#waitedMs.set(job, (this.#waitedMs.get(job) ?? 0) + 1);
    }
  }
}

let neverNotified: Int32Array | undefined;

/** Bun's fake timers also stop a `setTimeout` that was saved before them. No test framework fakes `Atomics.wait`. */
async function waitOneMs(real: Environment): Promise<void> {
  try {
    neverNotified ??= new Int32Array(new SharedArrayBuffer(4));
    Atomics.wait(neverNotified, 0, 0, 1);
  } catch {
    // A browser's main thread may not block.
    await sleep(real, 1);
  }
}

function stillBusy(what: string, timeoutMs: number, jobs: readonly RunningJob[]): ViewstampError {
  const running = jobs.map(({ id }) => id);
  const cause =
    running.length === 0
      ? "the application keeps making calls or adding jobs"
      : `the handlers of jobs ${JSON.stringify(running.slice(0, 10))} are still running; one may wait for a fake timer, a lock or app.advance`;
  return new ViewstampError("Timeout", `${what} gave up after ${timeoutMs} ms of real time: ${cause}`, {
    data: { running },
  });
}
