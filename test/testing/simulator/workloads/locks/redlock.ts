/**
 * Lock requests through the Redlock-compatible API.
 * @module
 */

import type { Environment } from "../../../../../src/kernel/protocol/environment.ts";
import type { Lock } from "../../../../../src/services/locks/client/types.ts";
import type { ClusterLocks } from "../../../../../src/services/locks/cluster-locks.ts";
import { Redlock, type RedlockLock } from "../../../../../src/services/locks/recipes/redlock.ts";
import type { Taken } from "./holds.ts";
import type { Wanted } from "./request.ts";

interface RedlockRequest {
  readonly names: readonly string[];
  /** `undefined` waits without a limit. */
  readonly waitMs: number | undefined;
  readonly durationMs: number;
}

export function byRedlock(locks: ClusterLocks, environment: Environment, request: RedlockRequest): Wanted {
  const { names, waitMs, durationMs } = request;
  const redlock = new Redlock(locks, { retryCount: waitMs === undefined ? -1 : 1, retryDelay: waitMs ?? 0 });
  return {
    kind: "redlock",
    names,
    mode: "exclusive",
    // With a short wait, Redlock only asks whether the locks are free, so it holds no queue position.
    keepsPosition: false,
    endsWithLoss: false,
    async acquire() {
      const lock = await redlock.acquire(names, durationMs);
      const extended = { since: environment.now() };
      return {
        // The lock may be held for its whole duration, but no longer.
        ...takenOf(lock, () => environment.now() - extended.since, durationMs + 1),
        async prolong() {
          await redlock.extend(lock, durationMs);
          extended.since = environment.now();
        },
        release: () => redlock.release(lock),
      };
    },
    request: (callback) => redlock.using(names, durationMs, (_signal, lock) => callback(takenOf(lock, () => 0))),
  };
}

function takenOf(lock: RedlockLock, age: () => number, maxHoldMs?: number): Taken {
  const locks = [...lock.tokens].map(([name, token]) => ({ name, lock: inShape(lock, name, token, age) }));
  return { locks, maxHoldMs };
}

/** Presents one of a Redlock's resources as a `Lock`. */
function inShape(lock: RedlockLock, name: string, token: bigint, age: () => number): Lock {
  return {
    name,
    token,
    mode: "exclusive",
    get signal() {
      return lock.signal;
    },
    get age() {
      return age();
    },
    assertHeld: () => lock.assertHeld(),
  };
}
