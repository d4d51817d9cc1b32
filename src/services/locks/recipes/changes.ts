/**
 * Waits for changes of a query of the lock machine, and paces polling where the cluster cannot report them.
 * @module
 */

import { firstOf, sleep } from "../../../kernel/client/aborts.ts";
import type { ClientCore, LiveOptions, Pulled } from "../../../kernel/client/contract.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";

/** After polling for this long, the client tries to subscribe again, because the cause may have gone. */
const POLLING_MS = 30_000;

export interface ChangesOptions extends Pick<LiveOptions, "onTrouble"> {
  readonly query: "leader" | "revision";
  readonly input?: string;
  readonly signal: AbortSignal;
}

export class Changes {
  readonly #core: ClientCore;
  readonly #options: ChangesOptions;
  /** The fingerprint of the result that the caller has. */
  #known: string | undefined;
  #pollsUntil = Number.NEGATIVE_INFINITY;

  constructor(core: ClientCore, options: ChangesOptions) {
    this.#core = core;
    this.#options = options;
  }

  /**
   * Resolves with the result once it differs from the last. Resolves with `undefined` if the caller must read the state
   * itself: after `withinMs`, or after `pollMs` in a cluster that cannot report changes. Also if the signal aborts.
   */
  async next(pollMs: number, withinMs?: number): Promise<Pulled | undefined> {
    const { environment } = this.#core;
    const { query, input, signal, onTrouble } = this.#options;
    const known = this.#known;
    this.forget();
    if (environment.now() < this.#pollsUntil) return void (await sleep(environment, pollMs, signal));
    const end = firstOf([signal]);
    const timer = withinMs === undefined ? undefined : environment.setTimer(withinMs, end.abort);
    try {
      const options = { known, signal: end.signal, timeoutMs: Number.POSITIVE_INFINITY, onTrouble };
      const pulled = await this.#core.pull("locks", query, input, options);
      this.#known = fingerprintOf(pulled.body);
      return pulled;
    } catch (error) {
      if (end.signal.aborted) return undefined;
      if (!hasCode(error, "QuotaExceeded", "WrongMachine")) throw error;
      this.#pollsUntil = environment.now() + POLLING_MS;
      return undefined;
    } finally {
      timer?.cancel();
      end.release();
    }
  }

  /** Makes `next` give the current result, for a caller that could not act on the last one. */
  forget(): void {
    this.#known = undefined;
  }
}
