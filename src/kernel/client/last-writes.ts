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
 * The minimum wait, even if the grace period is used up. A callback that returns as soon as its signal aborts must not
 * be reported as cut off, and the last writes need one round trip.
 */
export const MIN_DRAIN_MS = 100;

export function writesLeftMs(graceMs: number, usedMs: number): number {
  return Math.max(graceMs - usedMs, Math.min(graceMs, MIN_DRAIN_MS));
}

/** Refuses further calls, except accepted writes, releases and the calls of services with `worksWhileClosing`. */
export function refuseCalls(core: ClientCore, errorOf: () => Error = () => closedError(false)): void {
  core.refusal ??= errorOf;
  core.writes?.stopAccepting();
}

/** Waits up to `ms` for accepted writes and warns about the rest. Returns `undefined` if it need not wait. */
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
