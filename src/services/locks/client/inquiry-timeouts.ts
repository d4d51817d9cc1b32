/**
 * Limits the wait for an `inquire`. To keep its grants in order, a client waits until other clients report whether they
 * use their cached locks. A client that does not report must not stall it for long.
 * @module
 */
import type { Environment } from "../../../kernel/protocol/environment.ts";
import type { Claim } from "./claim.ts";

/** A client that has not answered by then is assumed to be down. */
const ANSWER_MS = 1000;

/** After a timeout the limit is shortened for this long, because the silent client may have cached more locks. */
const SHORTENED_FOR_MS = 10_000;

/**
 * The shortened limit is twice the inquiry's round trip, since the answer takes the same route, and at least this long.
 */
const MIN_ANSWER_MS = 20;

export class InquiryTimeouts {
  readonly #environment: Environment;
  #shortenedUntil = 0;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /**
   * Calls `end` when later requests should stop waiting for `claim`. `isOpen` resolves to `true` if the cluster has
   * asked other clients.
   */
  begin(claim: Claim, isOpen: Promise<unknown>, end: () => void): void {
    const since = this.#environment.now();
    claim.inquiryTimer = this.#environment.setTimer(ANSWER_MS, () => {
      this.#shortenedUntil = this.#environment.now() + SHORTENED_FOR_MS;
      end();
    });
    isOpen.then((answer) => {
      if (answer !== true) return end();
      const now = this.#environment.now();
      if (now >= this.#shortenedUntil || claim.state !== "acquiring") return;
      const took = now - since;
      const ms = Math.min(Math.max(MIN_ANSWER_MS, 2 * took), ANSWER_MS - took);
      claim.inquiryTimer?.cancel();
      claim.inquiryTimer = this.#environment.setTimer(Math.max(0, ms), end);
    }, end);
  }
}
