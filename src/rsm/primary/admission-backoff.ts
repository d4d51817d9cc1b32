/**
 * Delays the admission of a node that keeps failing. Requests pause when a node is admitted and again when it fails, so a
 * node with a flaky disk or a crash loop would disturb the cluster forever. The history outlives views.
 * @module
 */
import type { Identity } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";

/** The wait between two admissions of a node doubles at most this often. */
const MAX_WAIT_DOUBLINGS = 6;

/**
 * The timeout of an admission doubles after each failure, at most this often. A distant node or a slow disk may need that long
 * for the promise and both phases of Paxos.
 */
const MAX_TIMEOUT_DOUBLINGS = 2;

/** A node's history is dropped after this many times `suspectMs` without an admission. */
const RESET_SUSPECT_PERIODS = 128;

interface History {
  readonly attempts: number;
  readonly failures: number;
  /** When the last attempt began or failed. */
  readonly at: number;
}

const NO_HISTORY: Omit<History, "at"> = { attempts: 0, failures: 0 };

export class AdmissionBackoff {
  readonly #suspectMs: number;
  readonly #byIncarnation: Map<string, History> = new Map();

  constructor(suspectMs: number) {
    this.#suspectMs = suspectMs;
  }

  begun({ incarnation }: Identity, now: number): void {
    for (const [other, { at }] of this.#byIncarnation)
      if (now - at > RESET_SUSPECT_PERIODS * this.#suspectMs) this.#byIncarnation.delete(other);
    const { attempts, failures } = this.#byIncarnation.get(incarnation) ?? NO_HISTORY;
    this.#byIncarnation.set(incarnation, { attempts: attempts + 1, failures, at: now });
  }

  failed({ incarnation }: Identity, now: number): void {
    const { attempts, failures } = this.#byIncarnation.get(incarnation) ?? NO_HISTORY;
    this.#byIncarnation.set(incarnation, { attempts, failures: failures + 1, at: now });
  }

  /** How long an admission of this node may take. */
  timeoutMs({ incarnation }: Identity): number {
    const { failures } = this.#byIncarnation.get(incarnation) ?? NO_HISTORY;
    return backoffMs(this.#suspectMs, failures, { maxDoublings: MAX_TIMEOUT_DOUBLINGS });
  }

  /** `isNeeded` means that the view is inactive or a member is suspected. The node then waits only `suspectMs`. */
  mayBegin({ incarnation }: Identity, now: number, isNeeded: boolean): boolean {
    const last = this.#byIncarnation.get(incarnation);
    if (last === undefined) return true;
    const doublings = isNeeded ? 0 : last.attempts;
    return now - last.at >= backoffMs(this.#suspectMs, doublings, { maxDoublings: MAX_WAIT_DOUBLINGS });
  }
}
