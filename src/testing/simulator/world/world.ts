/**
 * The world of one run: virtual time, the event queue, randomness and the trace. Nothing outside it affects the run, so
 * a seed gives the same run on every runtime.
 * @module
 */

import { Trace } from "../trace.ts";
import { EventQueue, type Scheduled } from "./event-queue.ts";
import { Random } from "./random.ts";

/**
 * Promises count as settled after this many microtasks without an external action. Runtimes need different numbers of
 * microtasks for the same code: up to 20 were seen, and with 12 some seeds differed on Bun.
 */
const QUIET_TICKS = 64;
/** Awaiting this takes one microtask and allocates no promise. */
const DONE: Promise<void> = Promise.resolve();
/** Promise chains that act for ever without time passing are a bug in the code under test. */
const ROUNDS_PER_EVENT = 100_000;

/** This many events at one instant are a bug in the code under test. */
const MAX_EVENTS_PER_INSTANT = 100_000;

/** Thrown out of `run` when the code under test spins without time passing. */
export class Spinning extends Error {
  override readonly name: string = "Spinning";
}

/**
 * Resolves when no microtask is left. JavaScript has no such function, but some runtimes do, and it is faster than
 * counting.
 */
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

  /** The number of events so far. */
  get steps(): number {
    return this.#steps;
  }

  /** The number of scheduled events, including timers. */
  get scheduled(): number {
    return this.#queue.size;
  }

  at(time: number, action: () => void): Scheduled {
    return this.#queue.add(Math.max(time, this.#now), action);
  }

  after(ms: number, action: () => void): Scheduled {
    return this.at(this.#now + ms, action);
  }

  /** Notes that code with promises has run, so they must settle before the next event. */
  touch(): void {
    this.#touched = true;
  }

  /** Registers a hook that runs after each event, once its promises have settled. */
  afterEach(hook: () => void): void {
    this.#afterEach.push(hook);
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Runs events until the time `until`, or until `stop` is called. */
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

  /** Runs events, and returns true after one whose promises must settle. */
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
