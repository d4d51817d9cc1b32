/**
 * Implements the first step of closing a client: it refuses new calls, and waits a limited time for the writes that the
 * application has already started.
 * @module
 */
import type { ClientCore } from "./contract.ts";
import { closedError } from "./errors.ts";

/** Docker kills a process 10 s after SIGTERM. */
export const DEFAULT_GRACE_MS = 8000;
/**
 * If earlier steps have used up the grace period, a callback that ends on its signal must still not count as cut off, and
 * the last writes still need their round trip.
 */
export const MIN_DRAIN_MS = 100;

export function writesLeftMs(graceMs: number, usedMs: number): number {
  return Math.max(graceMs - usedMs, Math.min(graceMs, MIN_DRAIN_MS));
}

/** From now on, only accepted writes and the calls of services that work while the client closes pass. */
export function refuseCalls(core: ClientCore, errorOf: () => Error = () => closedError(false)): void {
  core.refusal ??= errorOf;
  core.writes?.stopAccepting();
}

/** Reports what is left. Returns `undefined` if there is nothing to wait for, so that `close` can go on at once. */
export function sendLastWrites(core: ClientCore, ms: number): Promise<void> | undefined {
  const { writes } = core;
  if (writes?.areOpen !== true) return undefined;
  refuseCalls(core);
  const report = (): undefined => void writes.close(core.trouble);
  return writes.flush(ms)?.then(report) ?? report();
}

export function closeAfterWrites(core: ClientCore): Promise<void> {
  return sendLastWrites(core, DEFAULT_GRACE_MS)?.then(() => core.close()) ?? core.close();
}
