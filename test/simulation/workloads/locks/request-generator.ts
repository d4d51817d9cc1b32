/**
 * What the lock tester asks for: a lock, several at once or a permit, with limits and delays, by each door of the lock
 * client. Drawn apart from all else, so that what is added here changes no other draw.
 * @module
 */

import type { Lock, LockGroup, LockMode } from "../../../../src/locks/client/types.ts";
import type { ClusterLocks } from "../../../../src/locks/cluster-locks.ts";
import { semaphoreName } from "../../../../src/locks/machine/names.ts";
import type { Environment } from "../../../../src/protocol/environment.ts";
import type { Random } from "../../../../src/simulator/world/random.ts";
import type { Taken } from "./holds.ts";
import { byRedlock } from "./redlock.ts";
import type { Acquired, Wanted } from "./request.ts";

export interface RequestMix {
  /** Of the rounds, how many take several locks at once, and how many a permit. */
  readonly groups: number;
  readonly permitRounds: number;
  readonly permits: number;
  /** Of the rounds, how many ask as redlock does, and for how long they have the locks then. */
  readonly redlocks: number;
  readonly durationMs: number;
  /** The share of the requests with a callback, */
  readonly callbacks: number;
  /** and of those that may be taken back. */
  readonly abortable: number;
  /** The share of the requests with a limit, and that. */
  readonly limited: number;
  readonly maxHoldMs: number;
  /** The same of delays. */
  readonly delayed: number;
  readonly lockDelayMs: number;
}

export function generateRequestMix(random: Random): RequestMix {
  return {
    groups: random.pick([0, 0.2, 0.5]),
    permitRounds: random.pick([0, 0.2]),
    permits: random.integer(1, 3),
    limited: random.pick([0, 0, 0.3]),
    maxHoldMs: random.pick([1, 20, 80]),
    delayed: random.pick([0, 0.5]),
    lockDelayMs: random.pick([20, 200, 1000]),
    redlocks: random.pick([0, 0.2]),
    durationMs: random.pick([20, 100, 5000]),
    callbacks: random.pick([0, 0.5, 0.9]),
    abortable: random.pick([0, 0.3]),
  };
}

/** Options of one request. */
export interface RequestOptions {
  readonly mode: LockMode;
  readonly steal: boolean;
  readonly ifAvailable: boolean;
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

interface HoldLimits {
  readonly maxHoldMs?: number;
  readonly lockDelayMs?: number;
}

const QUEUED = { keepsPosition: true, endsWithLoss: true };

/** What a round of one client asks for, and how it gets that. */
export class RequestGenerator {
  readonly mix: RequestMix;
  readonly #random: Random;
  readonly #locks: ClusterLocks;
  readonly #environment: Environment;

  constructor(mix: RequestMix, random: Random, locks: ClusterLocks, environment: Environment) {
    this.mix = mix;
    this.#random = random;
    this.#locks = locks;
    this.#environment = environment;
  }

  /** Whether the next request has a callback, */
  get callsBack(): boolean {
    return this.#random.chance(this.mix.callbacks);
  }

  /** whether it may be taken back, */
  get isAbortable(): boolean {
    return this.#random.chance(this.mix.abortable);
  }

  /** and after how many milliseconds; `undefined`: in the turn in which it is made. */
  get abortAfterMs(): number | undefined {
    return this.#random.chance(0.2) ? undefined : this.#random.between(0, this.#random.pick([5, 50, 500]));
  }

  /** Of these locks: the one that was drawn, several, or something else. */
  generate(name: string, names: readonly string[], requested: RequestOptions): Wanted {
    const { groups, permitRounds, redlocks } = this.mix;
    if (requested.steal) return this.#lock(name, requested);
    if (names.length > 1 && this.#random.chance(groups)) return this.#group(this.#several(names), requested);
    if (this.#random.chance(permitRounds)) return this.#permit("permits", requested);
    if (requested.signal === undefined && this.#random.chance(redlocks)) return this.#redlock(names, requested);
    return this.#lock(name, requested);
  }

  #lock(name: string, requested: RequestOptions): Wanted {
    const limits = this.#limits(requested.mode);
    const { mode, steal, ifAvailable, timeoutMs, signal } = requested;
    const isOrdinary = mode === "exclusive" && !steal && !ifAvailable;
    const isPlain = isOrdinary && (timeoutMs ?? signal) === undefined && Object.keys(limits).length === 0;
    const options = { ...requested, ...limits };
    const takenOf = (lock: Lock): Taken => ({ locks: [{ name, lock }], maxHoldMs: limits.maxHoldMs });
    const locks = this.#locks;
    return {
      kind: "lock",
      names: [name],
      mode,
      ...QUEUED,
      // Whoever has nothing to say says nothing: that is the fastest way.
      acquire: async () => acquired(await (isPlain ? locks.acquire(name) : locks.acquire(name, options)), takenOf),
      request: (callback) =>
        isPlain
          ? locks.request(name, (lock) => callback(takenOf(lock)))
          : locks.request(name, options, (lock) => callback(lock && takenOf(lock))),
    };
  }

  #group(names: readonly string[], { steal: _, ...requested }: RequestOptions): Wanted {
    const limits = this.#limits(requested.mode);
    const options = { ...requested, ...limits };
    const takenOf = ({ locks }: LockGroup): Taken => ({
      locks: locks.map((lock) => ({ name: lock.name, lock })),
      maxHoldMs: limits.maxHoldMs,
    });
    return {
      kind: "group",
      names,
      mode: requested.mode,
      ...QUEUED,
      acquire: async () => acquired(await this.#locks.acquireAll(names, options), takenOf),
      request: (callback) => this.#locks.requestAll(names, options, (group) => callback(group && takenOf(group))),
    };
  }

  #permit(name: string, { mode: _, steal: __, ...requested }: RequestOptions): Wanted {
    const limits = this.#limits("shared");
    const options = { ...requested, ...limits };
    const semaphore = this.#locks.semaphore(name, this.mix.permits);
    const inFull = semaphoreName(name);
    const takenOf = (lock: Lock): Taken => ({ locks: [{ name: inFull, lock }], maxHoldMs: limits.maxHoldMs });
    return {
      kind: "permit",
      names: [inFull],
      mode: "shared",
      ...QUEUED,
      acquire: async () => acquired(await semaphore.acquire(options), takenOf),
      request: (callback) => semaphore.request(options, (permit) => callback(permit && takenOf(permit))),
    };
  }

  #redlock(all: readonly string[], { ifAvailable, timeoutMs }: RequestOptions): Wanted {
    const names = all.length > 1 ? this.#several(all) : all;
    const waitMs = ifAvailable ? 0 : timeoutMs;
    return byRedlock(this.#locks, this.#environment, { names, waitMs, durationMs: this.mix.durationMs });
  }

  /** Two of them at least, in any order. */
  #several(names: readonly string[]): string[] {
    const first = this.#random.integer(0, names.length - 1);
    const count = this.#random.integer(2, names.length);
    return Array.from({ length: count }, (_, index) => names[(first + index) % names.length] as string);
  }

  /** Limits and delays, for one request more. */
  #limits(mode: LockMode): HoldLimits {
    const { limited, maxHoldMs, delayed, lockDelayMs } = this.mix;
    return {
      ...(this.#random.chance(limited) && { maxHoldMs }),
      ...(this.#random.chance(delayed) && mode === "exclusive" && { lockDelayMs }),
    };
  }
}

function acquired<Held extends { release(): Promise<void> }>(
  held: Held | null,
  takenOf: (held: Held) => Taken,
): Acquired | null {
  return held && { ...takenOf(held), release: () => held.release() };
}
