/**
 * How long the order of a client's grants is worth the wait for other clients, which may keep a lock unused and have not said so yet.
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";
import type { Claim } from "./claim.ts";

/** Whoever has not answered by then does not. */
const ANSWER_MS = 1000;

/** Then he may keep more, and what this client asks for besides is not to stand still for each: for so long others have less time. */
const SHORTENED_FOR_MS = 10_000;

/** But so long at least after the cluster has passed the question on, and twice what that took: the answer comes the same way. */
const MIN_ANSWER_MS = 20;

export class InquiryTimeouts {
  readonly #environment: Environment;
  #shortenedUntil = 0;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  /** Calls back when `claim` is not to be waited for any longer; `isOpen` resolves to `true` once others are asked, and may answer. */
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
