/**
 * Everything that the lock client asks of its cache (docs/internals/lock-protocol.md). While nothing is cached, the
 * questions answer `false` or `undefined` and the events do nothing, so the path of an uncached lock can be read
 * without this folder.
 * @module
 */
import type { CachedGrantId, Listed, LockMode, LockNotice } from "../../machine/messages.ts";
import type { CacheEntry, Claim, LocalWaiter, Use } from "../claim.ts";
import type { CommonOptions, GroupSpec, LockSpec } from "../options.ts";

/** A cached lock as its own client knows it. */
export interface CachedLock extends CachedGrantId {
  /** The holders and waiters in this client. Empty if the lock is idle. */
  readonly requests: readonly Listed[];
}

export interface LockCache {
  // Serving requests.

  readonly isEmpty: boolean;
  /**
   * Whether this event-loop iteration has lasted long. A task that only takes and releases cached locks would never let
   * it end, so no revocation would be read and no keep-alive sent. The next request must then wait for the end. Reads
   * the clock.
   */
  readonly isLongIteration: boolean;
  has(name: string): boolean;
  /** Takes a cached lock that is idle. This is the fast path, which needs no turn. */
  take(name: string, mode: LockMode): Use | undefined;
  /** Whether a holder or waiter of the cached lock conflicts with `mode`. */
  isInUse(name: string, mode: LockMode): boolean;
  /**
   * Whether `join` can serve the request. If not, the lock is withdrawn, so that the cluster's answer cannot contradict
   * what the cache grants.
   */
  decides(spec: LockSpec): boolean;
  /** Grants the request, queues it behind this client's holders, or declines it. Follows `decides` in one turn. */
  join(request: LocalWaiter): void;
  /** Removes a request that `join` has queued, and grants the requests behind it if possible. */
  leave(request: LocalWaiter): void;
  /** Whether all of these locks are cached and idle. */
  areFree(spec: GroupSpec): boolean;
  /** Takes all of these locks. Follows `areFree` in one turn. */
  takeAll(spec: GroupSpec): Use[];

  // Following the claims.

  /** Counts a request, and returns whether it should ask the cluster for permission to cache these locks. */
  mayCache(names: readonly string[], options: CommonOptions): boolean;
  /**
   * The cluster has granted the claim, which now has its first use. Returns whether the cluster has already revoked the
   * right to cache it.
   */
  granted(claim: Claim): boolean;
  /** Gives up the right to cache a claim that was already revoked when it was granted. */
  surrender(claim: Claim): void;
  revoked(claim: Claim, notice: Extract<LockNotice, { type: "revoke" }>): void;
  /** A use of a cached claim has ended. */
  freed(entry: CacheEntry): void;
  /** An uncached lock is being released. `returned` settles when the cluster has confirmed that. */
  released(name: string, returned: Promise<void>): void;
  /** A cached claim was stolen while it was being settled, so the uses that it was split into are lost. */
  endSettled(claim: Claim): void;

  // Giving locks back.

  /** Stops serving this lock. It is released after its current uses, and its waiters go to the cluster. */
  withdraw(entry: CacheEntry): void;
  withdrawAll(names: Iterable<string>): void;
  /** Withdraws the lock that has been idle longest. Returns `false` if all cached locks are in use. */
  evict(): boolean;
  /** Reports the uses of the matching cached locks to the cluster, and returns those locks as they were before. */
  reportUses(isSelected: (name: string) => boolean): CachedLock[];
  /** Forgets all locks, because the session has ended. Returns the requests that were waiting for them. */
  clear(): LocalWaiter[];
}
