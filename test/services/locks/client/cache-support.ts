/**
 * Clients that keep locks, for their tests.
 * @module
 */
import type { LockClient } from "../../../../src/services/locks/client/client.ts";
import type { AcquiredLock } from "../../../../src/services/locks/client/types.ts";
import { FakeLockService } from "../fake-lock-service.ts";
import { inTime } from "../support.ts";

export interface Guest {
  readonly locks: LockClient;
  readonly core: ReturnType<FakeLockService["client"]>["core"];
}

export function setUp(options: ConstructorParameters<typeof FakeLockService>[0] = {}): {
  world: FakeLockService;
  a: Guest;
  b: Guest;
} {
  const world = new FakeLockService({ cache: {}, ...options });
  return { world, a: world.client("a"), b: world.client("b") };
}

/** The client has the lock, in use. */
export function use(
  world: FakeLockService,
  { locks }: Guest,
  name = "x",
  mode: "exclusive" | "shared" = "exclusive",
): Promise<AcquiredLock> {
  return inTime(world, locks.acquire(name, { mode }));
}

/** The client keeps the lock, and does not use it. */
export async function keep(
  world: FakeLockService,
  guest: Guest,
  name = "x",
  mode: "exclusive" | "shared" = "exclusive",
): Promise<bigint> {
  const lock = await use(world, guest, name, mode);
  await inTime(world, lock.release());
  await world.clock.advance(5);
  return lock.token;
}
