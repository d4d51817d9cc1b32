/**
 * Starts handlers one after the other, so that the time for which they block the event loop does not add up.
 * @module
 */

import { sleep } from "../../../kernel/client/aborts.ts";
import type { LiveSession } from "../../../kernel/client/contract.ts";
import type { Environment } from "../../../kernel/protocol/environment.ts";

/** Short handlers share an iteration of the event loop up to this time, so that their calls share a frame. */
const SLICE_MS = 20;
/** A session with less than this share of its TTL left has a keep-alive due or under way. */
const FRESH_SHARE = 0.6;
const RECHECK_MS = 2;

export class HandlerScheduler {
  readonly #environment: Environment;
  readonly #session: () => LiveSession | undefined;
  /** When the first turn of this iteration began. */
  #sliceStart: number | undefined;
  #pause: Promise<void> | undefined;

  constructor(environment: Environment, session: () => LiveSession | undefined) {
    this.#environment = environment;
    this.#session = session;
  }

  /** Calls `run` in a callback of its own, with the caller's async context. */
  take(run: () => void): void {
    if (this.#pause !== undefined) void this.#pause.then(() => this.take(run));
    else this.#environment.afterIteration(() => (this.#hasTime() ? run() : this.take(run)));
  }

  /** Begins a pause if this iteration's slice is used up. */
  #hasTime(): boolean {
    const now = this.#environment.now();
    if (this.#sliceStart === undefined) {
      this.#sliceStart = now;
      this.#environment.afterIteration(() => (this.#sliceStart = undefined));
    }
    if (now - this.#sliceStart > SLICE_MS) this.#pause ??= this.#yield();
    return this.#pause === undefined;
  }

  async #yield(): Promise<void> {
    // The outcomes are sent before the next handler can delay them.
    await new Promise<void>((resolve) => this.#environment.afterIteration(resolve));
    // A keep-alive takes several iterations, and with a long handler in each it would come too late.
    while (this.#needsKeepAlive()) await sleep(this.#environment, RECHECK_MS);
    this.#pause = undefined;
  }

  #needsKeepAlive(): boolean {
    const session = this.#session();
    if (session === undefined) return false;
    return session.trustedUntil - this.#environment.now() < session.ttlMs * (FRESH_SHARE - session.driftPercent / 100);
  }
}
