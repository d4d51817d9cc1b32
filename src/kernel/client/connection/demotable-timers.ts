/**
 * Wraps a client's timers so that all of them, even those that are already set, can be *demoted* at once. They then no
 * longer keep the process alive, so a closing client can go on renewing its session without delaying the program's
 * exit.
 * @module
 */
import type { Environment, Timer } from "../../protocol/environment.ts";

interface ForegroundTimer {
  readonly dueAt: number;
  readonly callback: () => void;
  timer: Timer;
}

export class DemotableTimers implements Environment {
  readonly #inner: Environment;
  /** `undefined` once the timers are demoted. */
  #foreground: Set<ForegroundTimer> | undefined = new Set();

  constructor(inner: Environment) {
    this.#inner = inner;
  }

  get isDemoted(): boolean {
    return this.#foreground === undefined;
  }

  /** Turns all current and future timers into background timers. */
  demote(): void {
    for (const one of this.#foreground ?? []) {
      one.timer.cancel();
      one.timer = this.#inner.setTimer(Math.max(0, one.dueAt - this.now()), one.callback, true);
    }
    this.#foreground = undefined;
  }

  setTimer(ms: number, callback: () => void, background = false): Timer {
    const timers = this.#foreground;
    if (background || timers === undefined) return this.#inner.setTimer(ms, callback, true);
    const fire = (): void => {
      timers.delete(one);
      callback();
    };
    const one: ForegroundTimer = { dueAt: this.now() + ms, callback, timer: this.#inner.setTimer(ms, fire) };
    timers.add(one);
    return {
      cancel() {
        timers.delete(one);
        one.timer.cancel();
      },
    };
  }

  now(): number {
    return this.#inner.now();
  }

  wallNow(): number {
    return this.#inner.wallNow();
  }

  afterIteration(callback: () => void): void {
    this.#inner.afterIteration(callback);
  }

  random(): number {
    return this.#inner.random();
  }

  randomId(): string {
    return this.#inner.randomId();
  }
}
