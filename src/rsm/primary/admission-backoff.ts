/**
 * When a node may be let in again. An admission stops requests for a moment, and so does a member that fails: one whose disk
 * stalls now and then, or whose process dies again and again, would do both for ever. So each time it waits longer.
 * @module
 */

import type { Identity } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";

/** The wait doubles this often at most. */
const MAX_DOUBLINGS = 6;

/**
 * So often doubles the time that an admission may take after others in vain, during which no request is stamped: far nodes and
 * slow disks may need it (the promise, and both phases of Paxos).
 */
const MAX_LONGER = 2;

/** In `suspectMs`: who has needed no admission for so long begins anew with a short wait. */
const FORGIVEN_AFTER = 128;

interface Admitted {
  /** How often, one soon after the other. */
  readonly times: number;
  /** How many of these came to nothing. */
  readonly inVain: number;
  /** When it was tried last, or given up. */
  readonly at: number;
}

const UNTRIED: Omit<Admitted, "at"> = { times: 0, inVain: 0 };

export class AdmissionBackoff {
  readonly #suspectMs: number;
  readonly #byIncarnation: Map<string, Admitted> = new Map();

  constructor(suspectMs: number) {
    this.#suspectMs = suspectMs;
  }

  /** An admission begins. */
  begun({ incarnation }: Identity, now: number): void {
    for (const [other, { at }] of this.#byIncarnation)
      if (now - at > FORGIVEN_AFTER * this.#suspectMs) this.#byIncarnation.delete(other);
    const { times, inVain } = this.#byIncarnation.get(incarnation) ?? UNTRIED;
    this.#byIncarnation.set(incarnation, { times: times + 1, inVain, at: now });
  }

  /** It came to nothing. */
  givenUp({ incarnation }: Identity, now: number): void {
    const { times, inVain } = this.#byIncarnation.get(incarnation) ?? UNTRIED;
    this.#byIncarnation.set(incarnation, { times, inVain: inVain + 1, at: now });
  }

  /** How long one may take. What was learned of that outlives the view: else each return would begin with an attempt in vain. */
  patienceMs({ incarnation }: Identity): number {
    const { inVain } = this.#byIncarnation.get(incarnation) ?? UNTRIED;
    return backoffMs(this.#suspectMs, inVain, { maxDoublings: MAX_LONGER });
  }

  /** `isNeeded`: without it nothing goes on, or nothing may fail. */
  mayBegin({ incarnation }: Identity, now: number, isNeeded: boolean): boolean {
    const last = this.#byIncarnation.get(incarnation);
    if (last === undefined) return true;
    const doublings = isNeeded ? 0 : last.times;
    return now - last.at >= backoffMs(this.#suspectMs, doublings, { maxDoublings: MAX_DOUBLINGS });
  }
}
