/**
 * What the lock tester asks for as programs do that come from redlock.
 * @module
 */
import type { Lock } from "../../../../src/locks/client/types.ts";
import type { ClusterLocks } from "../../../../src/locks/cluster-locks.ts";
import { Redlock, type RedlockLock } from "../../../../src/locks/recipes/redlock.ts";
import type { Environment } from "../../../../src/protocol/environment.ts";
import type { Taken } from "./holds.ts";
import type { Wanted } from "./request.ts";

interface RedlockRequest {
  readonly names: readonly string[];
  /** For as long as it takes, if there is no limit. */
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
    // Who waits for a short time only asks first whether they are free.
    keepsPosition: false,
    endsWithLoss: false,
    async acquire() {
      const lock = await redlock.acquire(names, durationMs);
      const extended = { since: environment.now() };
      return {
        // The duration is over at its end; what is held for longer was held for too long.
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

/** One of its resources, as the locks of the lock client are. */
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
