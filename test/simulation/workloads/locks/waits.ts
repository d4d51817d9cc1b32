/**
 * The requests of the lock tester that are not granted yet. One client's requests for a lock are granted in the order in
 * which it made them, and one that is taken back is never granted.
 * @module
 */

import type { LockMode } from "../../../../src/locks/client/types.ts";
import type { Violated } from "../../../../src/simulator/workload/contract.ts";
import type { LockWitness } from "../../rules/lock-witness.ts";
import { believes, type Hold } from "./holds.ts";
import { isExpectedRefusal } from "./refusals.ts";

/** One request, from the call until it is granted or refused. */
export interface Wait {
  readonly names: readonly string[];
  readonly mode: LockMode;
  /** Whether it stands in line from the moment in which it is made until it is granted. */
  readonly keepsPosition: boolean;
  readonly steals: boolean;
  /**
   * Until when later ones wait for it to be answered: others that keep a lock unused, and are asked for it, are not waited for any
   * longer than a second. Of one that stands in line there is no end.
   */
  readonly keepsPositionUntil: number;
  /** Of a request that may be taken back. */
  readonly controller: AbortController | undefined;
  /** What it was granted. */
  holds: readonly Hold[];
  isAborted: boolean;
}

/** By then all that a moment has brought about has come to pass. */
const SOON_MS = 1;

/** One client's requests in one life. */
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

  /** It has what it asked for. */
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

  /** It is told that it cannot have that now. */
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

  /** After so long, or in the turn in which it was made. Once it is granted that changes nothing. */
  async abort(wait: Wait, afterMs: number | undefined): Promise<void> {
    if (afterMs !== undefined) await this.#sleep(afterMs);
    if (this.#waiting.has(wait)) return this.#abort(wait, afterMs === undefined ? "in its turn" : "while it waits");
    const held = wait.holds.filter(believes);
    wait.controller?.abort();
    if (!held.every(believes)) this.#violated(13, `${wait.names} is lost to a signal that was for the wait alone`);
    if (held.length > 0) this.#witness.met("taken back when it was granted");
  }

  /** To be called in the turn in which this client gives a lock back: perhaps another request has it by that. */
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
   * Whoever gives up in the moment in which another is let in by that may hear of it last. And whoever had the lock and was
   * robbed while its client heard nothing hears of both when the cluster says them again.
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

/** A request that is robbed of its lock in the moment of the grant is told so as the Web Locks API does. */
export function isRefusal(error: unknown): boolean {
  return isExpectedRefusal(error) || (error instanceof Error && error.name === "AbortError");
}
