/**
 * A cluster-wide counting semaphore.
 * @module
 */
import type { AcquiredLock, Lock, LockCallback, PermitOptions } from "./types.ts";

/** The lock client's side of a semaphore. */
export interface SemaphoreHost {
  /** Acquires a permit. With `ifAvailable`, resolves with `null` if none is free. */
  acquire(options: PermitOptions | undefined): Promise<AcquiredLock | null>;
  /** Runs the callback with a permit, then releases the permit. */
  request<T>(options: PermitOptions | undefined, callback: LockCallback<T, Lock | null>): Promise<Awaited<T>>;
}

/**
 * Allows up to `permits` concurrent holders, granted in queue order. A semaphore and a lock with the same name are
 * independent. A permit is a `shared` lock with a signal, an age and an increasing token. The token cannot fence other
 * holders, since several are valid at once. Permits are never cached.
 *
 * All clients must use the same number of permits. While any permit is held or requested, a request with another number
 * rejects with `InvalidOptions`, and `data.permits` is the number in use.
 *
 * @example
 * ```ts
 * const uploads = locks.semaphore("uploads", 4);
 * await uploads.request((permit) => upload(file, permit.signal));
 *
 * await using permit = await uploads.acquire({ timeoutMs: 5_000 });
 * ```
 */
export class Semaphore {
  /** The requested name. */
  readonly name: string;
  /** The maximum number of concurrent holders. */
  readonly permits: number;
  readonly #host: SemaphoreHost;

  /** Use `locks.semaphore` instead of this constructor. */
  constructor(host: SemaphoreHost, name: string, permits: number) {
    this.#host = host;
    this.name = name;
    this.permits = permits;
  }

  /**
   * Waits for a permit and resolves with it. The caller must release it.
   *
   * @example
   * ```ts
   * await using permit = await uploads.acquire();
   * ```
   *
   * @throws the errors of `locks.acquire`, and {ViewstampError} `InvalidOptions` if the semaphore is in use with
   * another number of permits
   */
  acquire(options?: PermitOptions & { readonly ifAvailable?: false }): Promise<AcquiredLock>;
  /** With `ifAvailable`, resolves with `null` if no permit is free. */
  acquire(options: PermitOptions): Promise<AcquiredLock | null>;
  acquire(options?: PermitOptions): Promise<AcquiredLock | null> {
    return this.#host.acquire(options);
  }

  /**
   * Waits for a permit, runs the callback, and releases the permit when the callback's result settles. Resolves with
   * that result, as `locks.request` does.
   *
   * @example
   * ```ts
   * await uploads.request({ timeoutMs: 5_000 }, (permit) => upload(file, permit.signal));
   * ```
   *
   * @throws what the callback throws, and the errors of `acquire`
   */
  request<T>(callback: LockCallback<T>): Promise<Awaited<T>>;
  /** The same, with options. */
  request<T>(options: PermitOptions & { readonly ifAvailable?: false }, callback: LockCallback<T>): Promise<Awaited<T>>;
  /** With `ifAvailable`, the callback receives `null` if no permit is free. */
  request<T>(options: PermitOptions, callback: LockCallback<T, Lock | null>): Promise<Awaited<T>>;
  request<T>(options: PermitOptions | LockCallback<T>, ...rest: readonly LockCallback<T>[]): Promise<Awaited<T>> {
    const [given, callback] = rest.length === 0 ? [undefined, options] : [options as PermitOptions, rest[0]];
    return this.#host.request(given, callback as LockCallback<T, Lock | null>);
  }
}
