/**
 * Tracks the requests that are not granted yet. One client's requests for a lock must be granted in order, and an
 * aborted one never.
 * @module
 */

import type { LockMode } from "../../../../../src/services/locks/client/types.ts";
import type { Violated } from "../../../../../src/testing/simulator/workload/contract.ts";
import type { LockWitness } from "../../rules/lock-witness.ts";
import { believes, type Hold } from "./holds.ts";
import { isExpectedRefusal } from "./refusals.ts";

/** One request, from the call until it is granted or refused. */
export interface Wait {
  readonly names: readonly string[];
  readonly mode: LockMode;
  /** Whether the request stays in the queue from the call until it is granted. */
  readonly keepsPosition: boolean;
  readonly steals: boolean;
  /**
   * Until when later requests must not overtake this one. An `ifAvailable` request holds them up for a second at most.
   */
  readonly keepsPositionUntil: number;
  /** Set if the request may be aborted. */
  readonly controller: AbortController | undefined;
  /** What it was granted. */
  holds: readonly Hold[];
  isAborted: boolean;
}

/** The immediate consequences of an event have all happened within this time. */
const SOON_MS = 1;

/** The requests of one client process. */
export class Waits {
  readonly #violated: Violated;
  readonly #witness: LockWitness;
  readonly #sleep: (ms: number) => Promise<void>;
  /** In the order in which they were made. */
  readonly #waiting: Set<Wait> = new Set();

  readonly #wasStolen: (name: string) => boolean;

  constructor(
    violated: Violated,
    witness: LockWitness,
    sleep: (ms: number) => Promise<void>,
    wasStolen: (name: string) => boolean,
  ) {
    this.#wasStolen = wasStolen;
    this.#violated = violated;
    this.#witness = witness;
    this.#sleep = sleep;
  }

  begin(asked: Omit<Wait, "holds" | "isAborted">): Wait {
    const wait = { ...asked, holds: [], isAborted: false };
    this.#waiting.add(wait);
    return wait;
  }

  granted(wait: Wait, holds: readonly Hold[], now: number): void {
    const overtaken: Wait[] = [];
    for (const earlier of this.#waiting) {
      if (earlier === wait) break;
      const isQueued = earlier.keepsPosition && now < earlier.keepsPositionUntil;
      if (isQueued && !wait.steals && isConflict(earlier, wait)) overtaken.push(earlier);
    }
    wait.holds = holds;
    this.declined(wait);
    if (overtaken.length > 0) void this.#mustEndNow(overtaken, wait);
  }

  /** An `ifAvailable` request has found the lock unavailable. */
  declined(wait: Wait): void {
    this.#waiting.delete(wait);
    if (wait.isAborted) this.#violated(12, `a request for ${wait.names} is answered after it was taken back`);
  }

  refused(wait: Wait, error: unknown): void {
    this.#waiting.delete(wait);
    const isReason = wait.controller?.signal.aborted === true && error === wait.controller.signal.reason;
    if (isReason !== wait.isAborted)
      this.#violated(12, `a request for ${wait.names}, ${isReason ? "not " : ""}taken back, is given ${String(error)}`);
    else if (!isReason && !isRefusal(error)) this.#violated(12, `a lock client was given ${String(error)}`);
  }

  /** Aborts after `afterMs`, or at once. Aborting a granted request must have no effect. */
  async abort(wait: Wait, afterMs: number | undefined): Promise<void> {
    if (afterMs !== undefined) await this.#sleep(afterMs);
    if (this.#waiting.has(wait)) return this.#abort(wait, afterMs === undefined ? "in its turn" : "while it waits");
    const held = wait.holds.filter(believes);
    wait.controller?.abort();
    if (!held.every(believes)) this.#violated(13, `${wait.names} is lost to a signal that was for the wait alone`);
    if (held.length > 0) this.#witness.met("taken back when it was granted");
  }

  /**
   * Called synchronously after this client releases a lock, when another of its requests may just have been granted.
   */
  abortOne(): void {
    for (const wait of this.#waiting) {
      if (wait.controller === undefined || wait.isAborted) continue;
      void this.#abort(wait, "in the turn of a release");
      return;
    }
  }

  async #abort(wait: Wait, when: string): Promise<void> {
    this.#witness.met(`taken back ${when}`);
    wait.isAborted = true;
    wait.controller?.abort(new Error("nobody wants it any more"));
    await this.#sleep(SOON_MS);
    if (this.#waiting.has(wait)) this.#violated(15, `a request for ${wait.names} waits on after it was taken back`);
  }

  /**
   * An overtaken request must end at once: it may have timed out just as the later one was granted. Stolen locks are
   * exempt, because a disconnected client learns of the grant and the steal together.
   */
  async #mustEndNow(overtaken: readonly Wait[], by: Wait): Promise<void> {
    await this.#sleep(SOON_MS);
    if (overtaken.some((wait) => this.#waiting.has(wait) && !wait.names.some(this.#wasStolen)))
      this.#violated(14, `a request for ${by.names} is granted before an earlier one of the same client`);
  }
}

function isConflict(one: Wait, other: Wait): boolean {
  const isAlone = one.mode === "exclusive" || other.mode === "exclusive";
  return isAlone && one.names.some((name) => other.names.includes(name));
}

/** A request whose lock is stolen as it is granted gets an `AbortError`, as in the Web Locks API. */
export function isRefusal(error: unknown): boolean {
  return isExpectedRefusal(error) || (error instanceof Error && error.name === "AbortError");
}
