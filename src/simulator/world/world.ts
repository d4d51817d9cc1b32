/**
 * The world of one run: virtual time, what is to happen next, chance, the story and its hash. Nothing outside of it decides
 * anything, so one seed gives one run on every runtime.
 * @module
 */

import { Story } from "../story.ts";
import { Agenda, type Planned } from "./agenda.ts";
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
const MOST_AT_ONCE = 100_000;

/** Thrown out of `run` when the code under test spins without time passing. */
export class Spinning extends Error {
  override readonly name: string = "Spinning";
}

/** Resolves when no microtask is left. The language has no such thing; a runtime may, and that is faster than to count ticks. */
export type Drained = () => Promise<void>;

export interface WorldOptions {
  readonly tell?: boolean;
  readonly drained?: Drained | undefined;
}

export class World {
  readonly seed: number;
  readonly random: Random;
  readonly story: Story;
  readonly #agenda: Agenda = new Agenda();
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
    this.story = new Story(() => this.#now, options.tell ?? false);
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
  get planned(): number {
    return this.#agenda.size;
  }

  at(time: number, action: () => void): Planned {
    return this.#agenda.add(Math.max(time, this.#now), action);
  }

  after(ms: number, action: () => void): Planned {
    return this.at(this.#now + ms, action);
  }

  /** Code with promises has run: they are followed to their end before the next event. */
  touch(): void {
    this.#touched = true;
  }

  /** Called after every event, when its promises have come to rest. */
  afterEach(look: () => void): void {
    this.#afterEach.push(look);
  }

  stop(): void {
    this.#stopped = true;
  }

  /** Lets time pass until `until` milliseconds, or until nothing is planned, or `stop`. */
  async run(until: number): Promise<void> {
    this.#stopped = false;
    if (this.#touched) await this.#rest();
    this.#touched = false;
    while (this.#runToPromises(until)) {
      await this.#rest();
      this.#touched = false;
      this.#look();
    }
    if (!this.#stopped && this.#now < until) this.#now = until;
  }

  /** Event after event; true after one whose promises have to come to rest. */
  #runToPromises(until: number): boolean {
    while (!this.#stopped) {
      const action = this.#agenda.next(until);
      if (action === undefined) break;
      this.#countStep(this.#agenda.now);
      action();
      if (this.#touched) return true;
      this.#look();
    }
    return false;
  }

  #look(): void {
    for (const look of this.#afterEach) look();
  }

  #countStep(time: number): void {
    this.#sameTime = time === this.#now ? this.#sameTime + 1 : 0;
    if (this.#sameTime > MOST_AT_ONCE) throw new Spinning("events went on for ever without time passing");
    this.#now = time;
    this.#steps++;
  }

  #rest(): Promise<void> {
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
