import type { Environment, Timer } from "../../src/kernel/protocol/environment.ts";
import { SeededRandom } from "../../src/kernel/util/random.ts";

interface Scheduled {
  readonly at: number;
  readonly callback: () => void;
  readonly owner: "product" | "fake";
}

/** Resolves when all microtasks have run. */
export function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** An environment whose time moves only when the test moves it. Timers that are due together fire in the order set. */
export class VirtualClock implements Environment {
  #now: number;
  readonly #scheduled = new Set<Scheduled>();
  readonly #random: SeededRandom;
  readonly #settle: () => Promise<void>;

  /** `settle` runs everything that happens without time passing. */
  constructor({ start = 0, seed = 1, settle = settled } = {}) {
    this.#now = start;
    this.#random = new SeededRandom(seed);
    this.#settle = settle;
  }

  now(): number {
    return this.#now;
  }

  wallNow(): number {
    return this.#now;
  }

  setTimer(ms: number, callback: () => void): Timer {
    return this.#schedule({ at: this.#now + ms, callback, owner: "product" });
  }

  afterIteration(callback: () => void): void {
    this.setTimer(0, callback);
  }

  random(): number {
    return this.#random.next();
  }

  randomId(): string {
    return (this.random() * 2 ** 32).toString(16).padStart(16, "0");
  }

  /** Schedules an event of a fake, which `timers` does not count. */
  at(at: number, callback: () => void): Timer {
    return this.#schedule({ at, callback, owner: "fake" });
  }

  /** Calls back before any timer, but not from inside this call. */
  soon(callback: () => void): void {
    this.at(Number.NEGATIVE_INFINITY, callback);
  }

  /** The number of pending timers, for tests that look for leaks. */
  get timers(): number {
    return [...this.#scheduled].filter(({ owner }) => owner === "product").length;
  }

  /** Lets `ms` pass, firing each timer at its time and settling after each. */
  async advance(ms: number): Promise<void> {
    const end = this.#now + ms;
    await this.#settle();
    for (let next = this.#earliest(); next !== undefined && next.at <= end; next = this.#earliest()) {
      this.#now = Math.max(this.#now, next.at);
      this.#scheduled.delete(next);
      next.callback();
      await this.#settle();
    }
    this.#now = Math.max(this.#now, end);
  }

  /** Lets `ms` pass without firing timers, as in a process that is paused or busy. */
  jump(ms: number): void {
    this.#now += ms;
  }

  #schedule(event: Scheduled): Timer {
    this.#scheduled.add(event);
    return { cancel: () => void this.#scheduled.delete(event) };
  }

  #earliest(): Scheduled | undefined {
    let first: Scheduled | undefined;
    for (const event of this.#scheduled) if (first === undefined || event.at < first.at) first = event;
    return first;
  }
}
