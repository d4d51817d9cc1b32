/**
 * Decides which locks are worth caching. A cached lock is not free: if the process exits or freezes, other clients wait
 * for its session to expire. So a lock is cached only after this client has repeatedly asked for it again soon after
 * releasing it, and not while other clients keep revoking it before it is reused.
 * @module
 */
import type { Environment } from "../../../../kernel/protocol/environment.ts";
import { NameMap } from "../../machine/name-map.ts";
import type { CacheLimits } from "../options.ts";

/**
 * If a cached lock was revoked before any reuse, at most this many requests for it stay uncached before caching is
 * tried again.
 */
const MAX_SKIPS = 64;

/** History is kept for at least this many names, and for as many as the cache holds. */
const MIN_NAMES = 1024;

interface History {
  /** How many requests in a row came within `idleMs` of a release. */
  reuses: number;
  /** By `environment.now()`. */
  releasedAt: number;
  /** No request has followed the last release. Each release counts once, so a burst of requests is not reuse. */
  isReleased: boolean;
  /** The number of coming requests that stay uncached because of a revocation. */
  skipsLeft: number;
  /** The value that `skipsLeft` started from. It doubles each time that the lock is revoked before any reuse. */
  skips: number;
}

export class CachePolicy {
  readonly #environment: Pick<Environment, "now">;
  readonly #limits: CacheLimits;
  /** Two generations: when the young one is full, the old one is dropped. */
  #young: NameMap<History> = new NameMap();
  #old: NameMap<History> = new NameMap();

  constructor(environment: Pick<Environment, "now">, limits: CacheLimits) {
    this.#environment = environment;
    this.#limits = limits;
  }

  /** The lock is going back to the cluster after use. The time counts from `returned`, which the caller may await. */
  released(name: string, returned: Promise<void>): void {
    const history = this.#markReleased(name);
    const restart = (): void => {
      history.releasedAt = this.#environment.now();
    };
    returned.then(restart, restart);
  }

  /** Another client wants a cached lock. `isReused`: this client had taken it from the cache by then. */
  revoked(name: string, isReused: boolean): void {
    const history = this.#markReleased(name);
    history.skips = isReused ? 0 : Math.min(MAX_SKIPS, Math.max(1, 2 * history.skips));
    history.skipsLeft = history.skips;
  }

  /** Counts a request, and returns whether to ask the cluster for permission to cache the lock. */
  mayCache(name: string): boolean {
    const { idleMs, minReuses } = this.#limits;
    const history = this.#young.get(name) ?? this.#old.get(name);
    if (history === undefined) return minReuses === 0;
    if (this.#environment.now() - history.releasedAt > idleMs) history.reuses = 0;
    else if (history.isReleased) history.reuses++;
    history.isReleased = false;
    if (history.skipsLeft === 0) return history.reuses >= minReuses;
    history.skipsLeft--;
    return false;
  }

  #markReleased(name: string): History {
    let history = this.#young.get(name);
    if (history === undefined) {
      history = this.#old.get(name) ?? { reuses: 0, releasedAt: 0, isReleased: false, skipsLeft: 0, skips: 0 };
      if (this.#young.size >= Math.max(MIN_NAMES, this.#limits.size))
        [this.#old, this.#young] = [this.#young, new NameMap()];
      this.#young.set(name, history);
    }
    history.releasedAt = this.#environment.now();
    history.isReleased = true;
    return history;
  }
}
