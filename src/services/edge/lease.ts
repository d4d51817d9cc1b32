/**
 * Holds a granted lock: renews its lease, and detects its loss before the cluster can grant the lock again.
 * @module
 */
import { checkedController } from "../../kernel/client/checked-signal.ts";
import type { Timer } from "../../kernel/protocol/environment.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { withJson } from "../locks/client/inspect.ts";
import type { LockMode } from "../locks/client/types.ts";
import { type Answer, type Settings, send } from "./send.ts";
import { startStopwatch } from "./stopwatch.ts";
import type { EdgeLock } from "./types.ts";

export interface Lease {
  /** Names the lock in errors. */
  readonly what: string;
  readonly name: string;
  readonly mode: LockMode;
  readonly id: string;
  readonly token: bigint;
  readonly ttlMs: number;
}

interface HeldLease {
  readonly id: string;
  /** Stops holding the lease if this commit releases it, or may have. Never rejects. */
  releaseWith(commit: Promise<{ readonly done: boolean }>): Promise<unknown>;
}

/** The lease behind each lock object. Its id is a capability, so it is no property of the lock. */
export const heldLeases: WeakMap<object, HeldLease> = new WeakMap();

/** The holder gives up this much of the TTL early, because timers fire late and a Worker's clock is behind. */
const MARGIN_PERCENT = 10;
/** The highest `driftPercent` that a node accepts. It is assumed if a proxy has removed the header. */
const MAX_DRIFT_PERCENT = 50;
const RENEWALS_PER_TTL = 4;
/** Timers may stop while a serverless function is frozen, so the clock is read at least this often. */
const CHECK_MS = 250;

/**
 * For how much longer the lease is certain to last. The time counts from before the request left, not from its answer.
 */
export function trustedMs({ ttlMs }: Lease, { headers, sinceSent }: Answer): number {
  const driftPercent = Number(headers.get("viewstamp-drift-percent") ?? MAX_DRIFT_PERCENT);
  return ttlMs * (1 - (driftPercent + MARGIN_PERCENT) / 100) - sinceSent() || 0;
}

/** Renews or releases a lease. Both are safe to repeat, so they need no idempotency key. */
export function sendLease(
  settings: Settings,
  method: "PUT" | "DELETE",
  { what, id, ttlMs }: Lease,
  node: number,
  signal?: AbortSignal,
  timeoutMs: number = Math.min(ttlMs, settings.timeoutMs),
): Promise<Answer> {
  // If a node hangs, the renewal must reach another node before a short lease expires.
  const silenceMs = Math.min(settings.silenceMs, ttlMs / 8);
  return send({ ...settings, silenceMs }, { what, method, path: `leases/${id}`, node, signal, timeoutMs });
}

/**
 * Runs the callback under the lease, and releases it. `confirmed` is the answer that granted or last renewed the lease.
 */
export async function hold<T>(
  settings: Settings,
  lease: Lease,
  confirmed: Answer,
  callback: (lock: EdgeLock) => T,
): Promise<Awaited<T>> {
  const { environment } = settings;
  const { what, name, mode, token, ttlMs } = lease;
  const age = startStopwatch(environment);
  /** Aborts when the lock is lost or released. Its reason is what `assertHeld` throws. */
  const over = new AbortController();
  let timer: Timer | undefined;
  let isRenewing = false;
  /** Why the last renewal failed. */
  let cause: unknown;
  let releasing: Promise<unknown> | undefined;

  const lossOf = (reason: string, text: string): ViewstampError =>
    new ViewstampError("LockLost", `${what} is lost: ${text}`, { cause, data: withJson({ reason, name, token }) });
  const endedError = (): ViewstampError => lossOf("session", "its lease expired, or it was stolen");
  const lose = (error: ViewstampError): void => {
    if (over.signal.aborted) return;
    over.abort(error);
    controller.abort(error);
  };
  const markReleased = (): void => over.abort(lossOf("released", "it was released"));
  const check = (): void => {
    if (trustedMs(lease, confirmed) <= 0) lose(lossOf("session", "the cluster did not renew its lease in time"));
  };
  const controller = checkedController(check);
  const assertHeld = (): void => {
    check();
    over.signal.throwIfAborted();
  };
  const renew = async (): Promise<void> => {
    assertHeld();
    const answer = await sendLease(settings, "PUT", lease, confirmed.node, over.signal, ttlMs);
    if (answer.refusal !== undefined) {
      // The holder's own commit may have ended the lease, which is no loss.
      await releasing;
      lose(endedError());
    }
    assertHeld();
    if (answer.sinceSent() < confirmed.sinceSent()) confirmed = answer;
    cause = undefined;
  };
  const tick = (): void => {
    check();
    if (over.signal.aborted) return;
    timer = environment.setTimer(Math.min(CHECK_MS, ttlMs / 8, trustedMs(lease, confirmed)), tick);
    if (isRenewing || confirmed.sinceSent() < ttlMs / RENEWALS_PER_TTL) return;
    isRenewing = true;
    // A refusal, for an expired credential for example, does not end the lease. The next tick tries again.
    renew()
      .catch((error) => (cause = error))
      .then(() => (isRenewing = false));
  };
  const lock: EdgeLock = withJson({
    name,
    mode,
    token,
    signal: controller.signal,
    get age() {
      return age();
    },
    assertHeld,
    renew,
  });

  /**
   * Resolves to whether the cluster reports that the lease had already ended. If no node answers, the lease expires.
   */
  const finish = async (): Promise<boolean> => {
    timer?.cancel();
    check();
    // A lost lock is left to expire, because its callback may need the margin to stop.
    if (over.signal.aborted) return false;
    markReleased();
    const answer = await sendLease(settings, "DELETE", lease, confirmed.node).catch(() => undefined);
    // After a retry, the refusal may be due to the earlier attempt.
    return answer?.refusal !== undefined && !answer.wasRetried;
  };

  heldLeases.set(lock, {
    id: lease.id,
    releaseWith: (commit) =>
      (releasing = commit.then(
        ({ done }) => done && markReleased(),
        (error) => Object(error).outcomeUnknown !== false && void finish(),
      )),
  });

  let result: Awaited<T>;
  try {
    result = await new Promise<Awaited<T>>((resolve, reject) => {
      lock.signal.addEventListener("abort", () => reject(over.signal.reason));
      tick();
      assertHeld();
      Promise.resolve(callback(lock)).then(resolve, reject);
    });
    check();
    lock.signal.throwIfAborted();
  } catch (error) {
    await finish();
    throw error;
  }
  // Only the cluster knows of a recent steal, or of an expiry while a Worker's clock was paused.
  if (await finish()) throw endedError();
  return result;
}
