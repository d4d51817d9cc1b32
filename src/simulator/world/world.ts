/**
 * The world of one run: virtual time, what is to happen next, chance, the story and its hash. Nothing outside of it decides
 * anything, so one seed gives one run on every runtime.
 * @module
 */

import { Trace } from "../trace.ts";
import { EventQueue, type Scheduled } from "./event-queue.ts";
import { Random } from "./random.ts";

/**
 * A promise chain moves one link per microtask; after so many in which it did nothing it counts as at rest. Runtimes
 * differ in how many links the same code has: up to 20 were seen, and with 12 some seeds ran otherwise on Bun.
 */
const QUIET_TICKS = 64;
/** Waiting for it takes one tick, like any promise, and makes none. */
const DONE: Promise<void> = Promise.resolve();
/** Promise chains that act for ever without time passing are a bug in the code under test. */
const ROUNDS_PER_EVENT = 100_000;

/** As many events at one moment are a bug in the code under test. */
const MAX_EVENTS_PER_INSTANT = 100_000;

/** Thrown out of `run` when the code under test spins without time passing. */
export class Spinning extends Error {
  override readonly name: string = "Spinning";
}

/** Resolves when no microtask is left. The language has no such thing; a runtime may, and that is faster than to count ticks. */
export type Drained = () => Promise<void>;

export interface WorldOptions {
  readonly tracing?: boolean;
  readonly drained?: Drained | undefined;
}

export class World {
  readonly seed: number;
  readonly random: Random;
  readonly trace: Trace;
  readonly #queue: EventQueue = new EventQueue();
  readonly #afterEach: (() => void)[] = [];
  readonly #drained: Drained | undefined;
  #now = 0;
  #steps = 0;
  #sameTime = 0;
  #touched = false;
  #stopped = false;

  constructor(seed: number, options: WorldOptions = {}) {
    this.#drained = options.drained;
    this.seed = seed;
    this.random = new Random(seed);
    this.trace = new Trace(() => this.#now, options.tracing ?? false);
  }

  /** Milliseconds since the world began. */
  get now(): number {
    return this.#now;
  }

  /** Events so far. */
  get steps(): number {
    return this.#steps;
  }

  /** What is planned, timers included. */
  get scheduled(): number {
    return this.#queue.size;
  }

  at(time: number, action: () => void): Scheduled {
    return this.#queue.add(Math.max(time, this.#now), action);
  }

  after(ms: number, action: () => void): Scheduled {
    return this.at(this.#now + ms, action);
  }

  /** Code with promises has run: they are followed to their end before the next event. */
  touch(): void {
    this.#touched = true;
  }

  /** Called after every event, when its promises have come to rest. */
  afterEach(hook: () => void): void {
    this.#afterEach.push(hook);
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Lets time pass until `until` milliseconds, or until nothing is planned, or `stop`. */
  async run(until: number): Promise<void> {
    this.#stopped = false;
    if (this.#touched) await this.#settlePromises();
    this.#touched = false;
    while (this.#runToPromises(until)) {
      await this.#settlePromises();
      this.#touched = false;
      this.#runHooks();
    }
    if (!this.#stopped && this.#now < until) this.#now = until;
  }

  /** Event after event; true after one whose promises have to come to rest. */
  #runToPromises(until: number): boolean {
    while (!this.#stopped) {
      const action = this.#queue.next(until);
      if (action === undefined) break;
      this.#countStep(this.#queue.now);
      action();
      if (this.#touched) return true;
      this.#runHooks();
    }
    return false;
  }

  #runHooks(): void {
    for (const hook of this.#afterEach) hook();
  }

  #countStep(time: number): void {
    this.#sameTime = time === this.#now ? this.#sameTime + 1 : 0;
    if (this.#sameTime > MAX_EVENTS_PER_INSTANT) throw new Spinning("events went on for ever without time passing");
    this.#now = time;
    this.#steps++;
  }

  #settlePromises(): Promise<void> {
    return this.#drained?.() ?? this.#countTicks();
  }

  async #countTicks(): Promise<void> {
    for (let round = 0; this.#touched; round++) {
      if (round > ROUNDS_PER_EVENT) throw new Spinning("promises went on for ever without time passing");
      this.#touched = false;
      for (let tick = 0; tick < QUIET_TICKS && !this.#touched; tick++) await DONE;
    }
  }
}
