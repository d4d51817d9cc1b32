/**
 * `runOnce`: claims a key in the cluster, and runs a callback if the claim succeeds.
 * @module
 */

import type { ClientCore } from "../../../kernel/client/contract.ts";
import { unordered } from "../../../kernel/client/order.ts";
import { SuspendAwareClock, Trust } from "../../../kernel/client/session/trust.ts";
import { hasCode, MachineError, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { checkNumber, refuseUnknown } from "../../../kernel/protocol/option-checks.ts";
import { quoted } from "../client/errors.ts";
import { checkKey, readCallback } from "../client/options.ts";
import type { DrainSteps } from "../client/shutdown.ts";
import { MAX_ONCE_TTL_MS, type OnceClaim } from "../machine/messages.ts";

/** Options of `runOnce`. Times are milliseconds. */
export interface RunOnceOptions {
  /**
   * How long the key stays claimed, at most 366 days. For a periodic job choose less than the period, so that a
   * slightly early call is not skipped: for example 50,000 for once a minute.
   */
  readonly ttlMs: number;
  /** Cancels the attempt to claim the key. Has no effect once the callback runs. */
  readonly signal?: AbortSignal;
}

/** `runOnce` fails after this many claims in a row whose replies arrived after their TTL. */
const MAX_CLAIMS = 3;

/** The result of `runOnce`. */
export type OnceResult<T> =
  /** The callback ran in this process and returned `value`. */
  | { readonly ran: true; readonly value: T }
  /** Another call claimed the key within `ttlMs`. */
  | { readonly ran: false };

export async function runOnceWith<T>(
  core: ClientCore,
  drain: Pick<DrainSteps, "add" | "remove">,
  key: string,
  options: RunOnceOptions,
  callback: () => T,
): Promise<OnceResult<Awaited<T>>> {
  checkKey(key, "runOnce");
  refuseUnknown(options, ["ttlMs", "signal"], "runOnce");
  const { ttlMs, signal } = options;
  checkNumber("ttlMs", ttlMs, 1, MAX_ONCE_TTL_MS);
  readCallback(callback, "runOnce");
  let claim: OnceClaim = { key, id: core.environment.randomId(), ttlMs };
  for (let n = 0; n < MAX_CLAIMS; n++) {
    const trust = await claimed(core, claim, signal);
    if (trust === undefined) return { ran: false };
    // After a late reply the claim may have expired, and another client may be running the job. So the key is claimed
    // again.
    if (!trust.isOver()) {
      // The callback has no signal, and its claim does not depend on the session.
      const work = { name: key, runsUnwatched: true, holdsLock: false, giveUp() {} };
      drain.add(work);
      try {
        return { ran: true, value: await callback() };
      } finally {
        work.runsUnwatched = false;
        drain.remove(work);
      }
    }
    claim = { key, id: core.environment.randomId(), ttlMs, instead: claim.id };
  }
  throw new ViewstampError(
    "Timeout",
    `runOnce did not run ${quoted(key)}: its ttlMs of ${ttlMs} expired before the cluster's reply arrived, ${MAX_CLAIMS} times in a row; use a larger ttlMs`,
  );
}

/**
 * Claims the key. Returns how long the claim can be relied on, or `undefined` if another call has the key. The time
 * counts from the first attempt, which may have been executed at once. A claim has its own id, so it can be repeated in
 * a new session.
 */
async function claimed(
  core: ClientCore,
  claim: OnceClaim,
  signal: AbortSignal | undefined,
): Promise<Trust | undefined> {
  const options = signal === undefined ? {} : { signal };
  const clock = SuspendAwareClock.of(core.environment);
  for (let trust: Trust | undefined; ;) {
    const { driftPercent } = await core.openSession(options);
    trust ??= new Trust(clock, claim.ttlMs, clock.earliest(), driftPercent);
    try {
      return (await core.execute("locks", "once", claim, options, unordered)) === true ? trust : undefined;
    } catch (error) {
      if (error instanceof MachineError && error.code === "TooManyClaims") {
        const { limit } = error.data as { readonly limit: number };
        const text = `the cluster already stores its maximum of ${limit} runOnce keys; wait for some to expire, and use a smaller ttlMs`;
        throw new ViewstampError("Overloaded", text, { cause: error });
      }
      if (!hasCode(error, "SessionExpired")) throw error;
    }
  }
}
