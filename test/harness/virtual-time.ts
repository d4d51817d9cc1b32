// Virtual time for the whole process, for tests of entry points that take no environment, such as `startCluster` and
// `connectJobs`. Time counts iterations of the event loop, and skips to the next timer when nothing happens, so neither
// a pause nor the speed of the machine shows. The global `setTimeout` stays real: wait with `sleep` and `until` of this
// file.
import { AsyncResource } from "node:async_hooks";
import { test as uvuTest } from "uvu";
import type { Timer } from "../../src/kernel/protocol/environment.ts";
import { systemClock } from "../../src/kernel/time/clock.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { afterIteration } from "../../src/kernel/time/iteration.ts";
import { SeededRandom } from "../../src/kernel/util/random.ts";
import { within } from "./within.ts";

const START_DATE = Date.UTC(2030, 5, 15, 12, 20);
const ITERATION_MS = 0.125;
/** The process counts as idle after so many iterations in which the product has not used its environment. */
const IDLE_ITERATIONS = 12;
/** With sockets, time takes a step of this length for each real timer of this length, however late that fires. */
const STEP_MS = 4;
/** These run on other threads, and time stands still meanwhile. */
const CRYPTO_CALLS = "decrypt deriveBits deriveKey digest encrypt exportKey generateKey importKey sign verify";

const realTimeout = setTimeout;

class VirtualTime {
  /** Whether the process may be waiting for a socket when it is idle, so that time must not skip. */
  hasSockets: boolean;
  readonly #start = Math.ceil(performance.now());
  #elapsedMs = 0;
  /** In the order in which they fire. */
  readonly #timers: { readonly at: number; readonly run: () => void }[] = [];
  readonly #restorers: (() => void)[] = [];
  #idleIterations = 0;
  #cryptoCalls = 0;
  #isScheduled = false;

  constructor(hasSockets: boolean) {
    this.hasSockets = hasSockets;
    const random = new SeededRandom(1);
    const read = () => {
      this.#idleIterations = 0;
      // A step may span several round trips, whose order the readings must still show.
      if (this.hasSockets) this.#elapsedMs += 0.001;
      return this.#elapsedMs;
    };
    this.#replace(performance, "now", () => this.#start + read());
    this.#replace(Date, "now", () => START_DATE + Math.floor(read()));
    for (const clock of [systemClock, systemEnvironment]) {
      this.#replace(clock, "setTimer", (ms: number, callback: () => void) => this.#setTimer(ms, callback));
      this.#replace(clock, "random", () => random.next());
    }
    this.#replace(systemEnvironment, "afterIteration", (callback: () => void) => {
      this.#idleIterations = 0;
      afterIteration(callback);
    });
    // `openTest` blocks with this while it waits for a handler.
    this.#replace(Atomics, "wait", (_array: unknown, _index: number, _value: number, ms: number) => this.block(ms));
    for (const name of CRYPTO_CALLS.split(" ")) {
      const call = Object(crypto.subtle)[name].bind(crypto.subtle);
      this.#replace(crypto.subtle, name, (...args: unknown[]) => {
        this.#cryptoCalls++;
        return call(...args).finally(() => {
          this.#cryptoCalls--;
          this.#idleIterations = 0;
          this.#schedule();
        });
      });
    }
  }

  block(ms: number): void {
    this.#elapsedMs += ms;
  }

  [Symbol.dispose](): void {
    for (const restore of this.#restorers) restore();
    this.#timers.length = 0;
  }

  #replace(owner: object, name: string, value: unknown): void {
    const original = Object.getOwnPropertyDescriptor(owner, name);
    Object.defineProperty(owner, name, { value, writable: true, configurable: true, enumerable: original?.enumerable });
    this.#restorers.push(() =>
      original === undefined ? Reflect.deleteProperty(owner, name) : Object.defineProperty(owner, name, original),
    );
  }

  /** Like a real timer, it takes at least a millisecond, and calls back in the async context of its caller. */
  #setTimer(ms: number, callback: () => void): Timer {
    const context = new AsyncResource("VirtualTimer");
    const timer = { at: this.#elapsedMs + Math.max(1, ms), run: () => context.runInAsyncScope(callback) };
    this.#timers.splice(this.#timers.findLastIndex(({ at }) => at <= timer.at) + 1, 0, timer);
    this.#idleIterations = 0;
    this.#schedule();
    return {
      cancel: () => {
        const index = this.#timers.indexOf(timer);
        if (index >= 0) this.#timers.splice(index, 1);
      },
    };
  }

  #schedule(): void {
    const [next] = this.#timers;
    if (this.#isScheduled || next === undefined) return;
    this.#isScheduled = true;
    if (this.hasSockets && next.at > this.#elapsedMs) realTimeout(() => this.#pass(STEP_MS), STEP_MS);
    else afterIteration(() => this.#pass(ITERATION_MS));
  }

  #pass(ms: number): void {
    this.#isScheduled = false;
    const [next] = this.#timers;
    if (next === undefined || this.#cryptoCalls > 0) return;
    const isIdle = ++this.#idleIterations > IDLE_ITERATIONS && !this.hasSockets;
    if (next.at > this.#elapsedMs) this.#elapsedMs = isIdle ? next.at : this.#elapsedMs + ms;
    const isDue = next.at <= this.#elapsedMs;
    if (isDue) this.#timers.shift();
    this.#schedule();
    if (!isDue) return;
    this.#idleIterations = 0;
    next.run();
  }
}

let current: VirtualTime | undefined;

export async function onVirtualTime<Value>(what: string, body: () => Value, hasSockets = false) {
  using _ = (current = new VirtualTime(hasSockets));
  return await within(what, Promise.try(body));
}

function testOn(hasSockets: boolean) {
  const test = (name: string, body: () => void) => uvuTest(name, () => onVirtualTime(name, body, hasSockets));
  return Object.assign(test, { run: () => uvuTest.run() });
}

/** uvu's `test` on virtual time. The body must not wait for a file, a socket or another process. */
export const test = testOn(false);

/** For a body that waits for sockets within this process, or for real timers. Time leaves out pauses, and never skips. */
export const testWithSockets = testOn(true);

/** Lets time skip until the promise settles, in a test with sockets. */
export function skipTo<Value>(promise: Promise<Value>): Promise<Value> {
  const time = current!;
  time.hasSockets = false;
  return promise.finally(() => (time.hasSockets = true));
}

/** Lets time pass without running anything, as a busy handler does. */
export const block = (ms: number): void => current!.block(ms);

export function sleep<Value = void>(ms: number, value?: Value, { signal }: { signal?: AbortSignal } = {}) {
  return new Promise<Value>((resolve, reject) => {
    systemClock.setTimer(ms, () => resolve(value!));
    const abort = () => reject(Object.assign(new Error("aborted", { cause: signal!.reason }), { name: "AbortError" }));
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
  });
}

/** Polls for a truthy result of `check`, for ten virtual minutes at most. */
export async function until<Found>(what: string, check: () => Found | Promise<Found>): Promise<NonNullable<Found>> {
  for (let waitedMs = 0, ms = 1; waitedMs < 600_000; waitedMs += ms, ms = Math.min(1.2 * ms, 100)) {
    const found = await check();
    if (found) return found;
    await sleep(ms);
  }
  throw new Error(`never happened: ${what}`);
}
