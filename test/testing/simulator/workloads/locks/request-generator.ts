/**
 * Generates lock requests: single locks, groups and permits, with hold limits and lock delays, through each API of the
 * lock client.
 * @module
 */

import type { Environment } from "../../../../../src/kernel/protocol/environment.ts";
import type { Lock, LockGroup, LockMode } from "../../../../../src/services/locks/client/types.ts";
import type { ClusterLocks } from "../../../../../src/services/locks/cluster-locks.ts";
import { semaphoreName } from "../../../../../src/services/locks/machine/names.ts";
import type { Random } from "../../../../../src/testing/simulator/world/random.ts";
import type { Taken } from "./holds.ts";
import { byRedlock } from "./redlock.ts";
import type { Acquired, Wanted } from "./request.ts";

export interface RequestMix {
  /** The share of requests for several locks. `permitRounds` is the share for a permit. */
  readonly groups: number;
  readonly permitRounds: number;
  readonly permits: number;
  /** The share of requests through Redlock, which hold for `durationMs`. */
  readonly redlocks: number;
  readonly durationMs: number;
  /** The share of requests with a callback. */
  readonly callbacks: number;
  /** The share of requests with a signal. */
  readonly abortable: number;
  /** The share of requests with `maxHoldMs`. */
  readonly limited: number;
  readonly maxHoldMs: number;
  /** The share of requests with `lockDelayMs`. */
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

/** Generates one client's requests. */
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

  /** Whether the next request has a callback. */
  get callsBack(): boolean {
    return this.#random.chance(this.mix.callbacks);
  }

  /** Whether the next request has a signal. */
  get isAbortable(): boolean {
    return this.#random.chance(this.mix.abortable);
  }

  /** When to abort a request; `undefined` aborts it synchronously. */
  get abortAfterMs(): number | undefined {
    return this.#random.chance(0.2) ? undefined : this.#random.between(0, this.#random.pick([5, 50, 500]));
  }

  /** A request for `name`, for several of `names`, or for a permit. */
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
      // A request without options takes the client's fast path.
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

  /** At least two of the names, starting at a random one. */
  #several(names: readonly string[]): string[] {
    const first = this.#random.integer(0, names.length - 1);
    const count = this.#random.integer(2, names.length);
    return Array.from({ length: count }, (_, index) => names[(first + index) % names.length] as string);
  }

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
