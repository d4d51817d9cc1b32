/**
 * Public types of the lock client.
 * @module
 */
import type { QueryOptions } from "../../../kernel/client/contract.ts";
import type { LockMode } from "../machine/messages.ts";

export type { LockMode } from "../machine/messages.ts";

/** Options of a lock request: those of the Web Locks API, plus time limits and an owner label. */
export interface LockOptions {
  /** An `exclusive` lock has one holder. A `shared` lock may have many. Default `exclusive`. */
  readonly mode?: LockMode;
  /**
   * Yields `null` instead of waiting if the lock is held or has waiters. Default `false`.
   *
   * If another client has cached the lock, the cluster asks that client whether it is using it. This takes a round
   * trip, or lasts until that client's session expires if it is unreachable. Set `timeoutMs` to bound the wait.
   */
  readonly ifAvailable?: boolean;
  /**
   * Takes the lock from its holders, ahead of all waiters. On a secured cluster this needs the `admin` right. The
   * previous holder's `lock.signal` aborts only after this request has the lock, so only fencing tokens protect against
   * its late writes. To remove only a holder that you have looked at, call `locks.steal` with its token. Default
   * `false`.
   *
   * If another client has cached the lock, the cluster first asks that client to return it. The cluster waits for one
   * second, or for half of `timeoutMs` if that is less, and then takes the lock anyway. The caching client may keep
   * taking the lock from its cache until it is notified or its session expires.
   *
   * If this client holds the lock itself, that holder's `release` waits for the steal.
   */
  readonly steal?: boolean;
  /** Cancels the wait: the promise rejects with the signal's reason. Has no effect once the lock is held. */
  readonly signal?: AbortSignal;
  /**
   * Rejects with `Timeout` if the lock is not granted within this many milliseconds. If the cluster was the reason, the
   * error's `cause` says so. Default: `Infinity`.
   */
  readonly timeoutMs?: number;
  /**
   * Releases the lock after this many milliseconds. The holder is told first, by a `LockLost` error whose `data.reason`
   * is `maxHoldMs`. With `lockDelayMs`, the release then waits for that delay, unless the callback returns or the
   * holder calls `release` first. The client enforces the limit with its monotonic clock. If the client is paused or
   * dead, the lock ends with its session, and the delay restarts. So others wait at most `maxHoldMs` plus
   * `lockDelayMs` for a running client, and the session TTL plus `lockDelayMs` longer for one that dies. Default: no
   * limit.
   */
  readonly maxHoldMs?: number;
  /**
   * If the session expires while it holds the lock, the lock stays unavailable for this many milliseconds (at most
   * 60,000), so that writes in flight can finish or fail. Only for exclusive requests. A steal ignores the delay. A
   * lock with a delay is never cached. Default 0.
   *
   * The delay also applies when `maxHoldMs` is over. It then ends early if the callback returns or the holder calls
   * `release`. It does not end early if the callback throws, because an aborted write may still arrive. Leaving the
   * block of an `await using` does not end it either, so call `release` inside the block.
   *
   * In a graceful shutdown, the delay applies if a callback throws after its signal has aborted, or outlasts the grace
   * period. A shutdown releases a lock from `acquire` or `acquireAll` without a delay. Use `request` if the delay must
   * outlast your process.
   */
  readonly lockDelayMs?: number;
  /**
   * A label for this request, such as a job name, shown by `query` and `viewstamp locks`. At most 256 characters. A
   * lock with its own label is never cached. Default: the client's `owner`.
   */
  readonly owner?: string;
}

/** Options of a request for several locks. `steal` is not available. */
export type GroupOptions = Omit<LockOptions, "steal">;

/** Options of a request for a semaphore permit. */
export type PermitOptions = Pick<LockOptions, "ifAvailable" | "signal" | "timeoutMs" | "maxHoldMs" | "owner">;

/** A lock that is held. */
export interface Lock {
  /** The requested name. */
  readonly name: string;
  /** The requested mode. */
  readonly mode: LockMode;
  /**
   * The fencing token, which is greater than that of every earlier holder of this name. Send it with each write, and
   * have the resource refuse tokens below the highest it has seen. Shared holders run concurrently, so compare their
   * tokens only with those of exclusive holders, as `Fence` and `fenceSql` do.
   *
   * Tokens exceed 2^53 after a restore, so never convert one to a `number`. `JSON.stringify(lock)` writes a string.
   */
  readonly token: bigint;
  /**
   * Aborts with a `LockLost` error if the lock is lost before it is released. `data.reason` is `session`, `stolen`,
   * `maxHoldMs` or `closed`. Except for a steal, this happens before the cluster can grant the lock to another client;
   * in a paused process it happens on resuming.
   *
   * Reading `aborted` checks the clock, so it is always current. APIs such as `fetch` may only listen for the abort
   * event, so check `aborted` before passing the signal to them.
   */
  readonly signal: AbortSignal;
  /** Milliseconds since the client learned of the grant, by its monotonic clock. */
  readonly age: number;
  /**
   * Checks that the lock is still held. Reads the clock, so it is correct even right after a pause.
   * @throws {ViewstampError} `LockLost` if the lock was released or may have been lost
   */
  assertHeld(): void;
}

/** A lock that the caller must release. */
export interface AcquiredLock extends Lock {
  /**
   * Releases the lock, and resolves once other clients can acquire it. Does nothing if the lock is already released or
   * lost.
   *
   * A lock that this client takes many times in quick succession stays cached for a moment. After such a loop,
   * `close` the client before calling `process.exit`.
   */
  release(): Promise<void>;
  /** Calls `release`, for `await using`. After `maxHoldMs`, it leaves a lock with `lockDelayMs` to that delay. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** The callback of `request`. With `ifAvailable` it receives `null` if the lock is not free. */
export type LockCallback<T, Given = Lock> = (lock: Given) => T;

/** Several locks that are held together. */
export interface LockGroup {
  /** One lock for each name, in the order requested. */
  readonly locks: readonly Lock[];
  /** The requested names, without duplicates. */
  readonly names: readonly string[];
  /** Returns the lock with this name. */
  get(name: string): Lock | undefined;
  /** Aborts with a `LockLost` error as soon as any of the locks is lost. */
  readonly signal: AbortSignal;
  /** Milliseconds since all of the locks were granted. */
  readonly age: number;
  /**
   * Checks that all of the locks are still held.
   * @throws {ViewstampError} `LockLost` if any was released or may have been lost
   */
  assertHeld(): void;
}

/** Several locks that the caller must release. */
export interface AcquiredLocks extends LockGroup {
  /** Releases all of the locks, and resolves once other clients can acquire them. */
  release(): Promise<void>;
  /** Calls `release`, for `await using`. After `maxHoldMs`, it leaves a lock with `lockDelayMs` to that delay. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** One holder or waiter, as `query` shows it. */
export interface LockInfo {
  /** The name of the lock or semaphore. */
  readonly name: string;
  /** The mode that is held or requested. */
  readonly mode: LockMode;
  /** The session id of the holder or waiter. */
  readonly clientId: string;
  /** The `owner` label of the request or its client, or `""`. */
  readonly owner: string;
  /** Milliseconds spent holding or waiting. */
  readonly ageMs: number;
  /** The fencing token. Absent for waiters. `JSON.stringify` writes it as a string. */
  readonly token?: bigint;
  /** The number of permits. Present only for semaphores. */
  readonly permits?: number;
  /**
   * Present if the holder's session expired and its `lockDelayMs` is running: the milliseconds until the lock is free.
   */
  readonly availableInMs?: number;
  /**
   * The lock is cached, and it is unknown whether it is in use: its client did not answer, or was not asked because of
   * `showsKept` or `consistency: "local"`.
   */
  readonly isKept?: true;
}

/** Options of `query`. */
export interface LockQueryOptions extends Omit<QueryOptions, "subject"> {
  /**
   * Does not ask clients whether they are using their cached locks, since asking makes them give those locks up. Cached
   * locks are then listed as held, with `isKept` and their first token, and requests waiting inside the caching client
   * are not listed. Use this when polling. Default `false`.
   */
  readonly showsKept?: boolean;
  /**
   * Lists only the locks and semaphores with these names. The cost does not depend on how many other locks exist, and
   * other cached locks stay cached. A name that the credential may not read causes `Forbidden`. Default: all names.
   */
  readonly names?: readonly string[];
}

/** Holders and waiters, sorted by name. The waiters of a lock are in queue order. */
export interface LockSnapshot {
  /** The holders. */
  readonly held: LockInfo[];
  /** The waiters. */
  readonly pending: LockInfo[];
}
