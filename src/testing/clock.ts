/**
 * The clock of `openTest`. It never reads a real clock, so fake timers cannot move it.
 * @module
 */
import type { Environment, Timer } from "../kernel/protocol/environment.ts";

interface TestTimer extends Timer {
  readonly dueAt: number;
  readonly callback: () => void;
}

export class TestClock implements Environment {
  readonly #real: Environment;
  readonly #startDate: number;
  readonly #timers: Set<TestTimer> = new Set();
  #elapsedMs = 0;
  /** How far timers that ran out in real time have put the client's clock ahead of the machines' time. */
  #leadMs = 0;
  #pendingCallbacks = 0;

  constructor(real: Environment, startDate: number) {
    this.#real = real;
    this.#startDate = startDate;
  }

  /** The machines' time. Only `moveTo` changes it. */
  get elapsedMs(): number {
    return this.#elapsedMs;
  }

  /** Whether no `afterIteration` callback is waiting. */
  get isIdle(): boolean {
    return this.#pendingCallbacks === 0;
  }

  /** When the first timer is due, in the machines' time. */
  get nextTimerAt(): number {
    let first = Infinity;
    for (const { dueAt } of this.#timers) first = Math.min(first, dueAt);
    return first - this.#leadMs;
  }

  now(): number {
    return this.#elapsedMs + this.#leadMs;
  }

  wallNow(): number {
    return this.#startDate + this.#elapsedMs;
  }

  /** A foreground timer also runs out in real time, so that a test can simply await a call's `timeoutMs`. */
  setTimer(ms: number, callback: () => void, background = false): Timer {
    const dueAt = this.now() + Math.max(0, Math.ceil(ms));
    const ranOut = (): void => {
      this.#leadMs += Math.max(0, dueAt - this.now());
      this.#runDueTimers();
    };
    const real = background ? undefined : this.#real.setTimer(ms, ranOut);
    const cancel = (): void => {
      real?.cancel();
      this.#timers.delete(timer);
    };
    const timer = { dueAt, callback, cancel };
    this.#timers.add(timer);
    // Fake timers may hold up the real one, and `close` waits for a grace of 0.
    if (ms <= 0) this.afterIteration(ranOut);
    return timer;
  }

  afterIteration(callback: () => void): void {
    this.#pendingCallbacks++;
    this.#real.afterIteration(() => {
      this.#pendingCallbacks--;
      callback();
    });
  }

  random(): number {
    return this.#real.random();
  }

  randomId(): string {
    return this.#real.randomId();
  }

  moveTo(elapsedMs: number): void {
    this.#elapsedMs = Math.max(this.#elapsedMs, elapsedMs);
    this.#runDueTimers();
  }

  #runDueTimers(): void {
    const due = [...this.#timers].filter(({ dueAt }) => dueAt <= this.now());
    for (const timer of due.sort((a, b) => a.dueAt - b.dueAt)) {
      if (!this.#timers.has(timer)) continue;
      timer.cancel();
      timer.callback();
    }
  }
}
