/**
 * How the model's requests are made on a real client.
 * @module
 */
import type { Lock, LockGroup, LockOptions } from "../../../../src/services/locks/client/types.ts";
import type { ClusterLocks } from "../../../../src/services/locks/cluster-locks.ts";
import type { Election, Leadership } from "../../../../src/services/locks/recipes/election.ts";
import {
  type ExecutionError,
  Redlock,
  type RedlockLock,
  ResourceLockedError,
} from "../../../../src/services/locks/recipes/redlock.ts";
import type { RequestOptions } from "./model.ts";

/** What a request comes to: a lock or several. */
export type Held = Lock | LockGroup;
export type Acquired = Held & { release(): Promise<void>; [Symbol.asyncDispose](): Promise<void> };

export interface Source {
  acquire(options: LockOptions): Promise<Acquired | null>;
  request(options: LockOptions, run: (lock: Held | null) => Promise<number>): Promise<number>;
}

export function nameOf({ names }: RequestOptions): string {
  return names[0] as string;
}

export function sourceOf(locks: ClusterLocks, request: RequestOptions): Source {
  const { names, isGroup, permits, by } = request;
  const name = nameOf(request);
  if (by === "redlock") return redlockOf(locks, request);
  if (permits !== undefined) return locks.semaphore(name, permits);
  if (isGroup) {
    // Saying one twice is saying it once.
    const said = [...names, name];
    return {
      acquire: (options) => locks.acquireAll(said, options),
      request: (options, run) => locks.requestAll(said, options, run),
    };
  }
  return {
    acquire: (options) => locks.acquire(name, options),
    request: (options, run) => locks.request(name, options, run),
  };
}

/** As redlock has it: no lock is an error, and a duration that never ends is a very long one. */
function redlockOf(locks: ClusterLocks, { names, how, timeoutMs, maxHoldMs = 1e12 }: RequestOptions): Source {
  const retryCount = how === "ifAvailable" ? 0 : timeoutMs === undefined ? -1 : timeoutMs / 200;
  const redlock = new Redlock(locks, { retryCount, retryDelay: 200 });
  return {
    async acquire() {
      try {
        return heldOf(await redlock.acquire(names, maxHoldMs));
      } catch (error) {
        if (how === "ifAvailable" && (error as ExecutionError).cause instanceof ResourceLockedError) return null;
        throw error;
      }
    },
    request: () => Promise.reject(new Error("redlock has no such thing")),
  };
}

function heldOf(lock: RedlockLock): Acquired {
  const parts = [...lock.tokens].map(([name, token]) => ({ name, token, mode: "exclusive" })) as unknown as Lock[];
  return {
    names: lock.resources,
    locks: parts,
    get: (name: string) => parts.find((one) => one.name === name),
    get signal() {
      return lock.signal;
    },
    assertHeld: () => lock.assertHeld(),
    release: () => lock.release(),
    [Symbol.asyncDispose]: () => lock.release(),
  } as Partial<LockGroup> as Acquired;
}

export function optionsOf(request: RequestOptions, signal: AbortSignal): LockOptions {
  const { mode, how, timeoutMs, maxHoldMs, lockDelayMs, hasSignal, permits } = request;
  return {
    ...(maxHoldMs !== undefined && { maxHoldMs }),
    ...(lockDelayMs > 0 && { lockDelayMs }),
    ...(permits === undefined && { mode }),
    ...(how !== "wait" && { [how]: true }),
    ...(timeoutMs !== undefined && { timeoutMs }),
    ...(hasSignal && { signal }),
  };
}

/** Each term of an election, as its iteration tells. */
export function termsOf(election: Election): Leadership[] {
  const told: Leadership[] = [];
  void (async () => {
    for await (const term of election) told.push(term);
  })();
  return told;
}
