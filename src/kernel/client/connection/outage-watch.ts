/**
 * Reports outages to the `onTrouble` option of a client, or else on the console.
 * @module
 */
import type { Environment, Timer } from "../../protocol/environment.ts";
import type { ViewstampError } from "../../protocol/errors.ts";
import { Handlers } from "../handlers.ts";
import type { ClientOptions, ClientTuning } from "../options.ts";

/** A failover takes less time than this, so it is not reported. */
const REPORT_AFTER_MS = 2000;
const CHECK_EVERY_MS = 500;
const WARN_AFTER_MS = 10_000;

/** `cause` returns the reason why calls are not being answered, if there is one. */
export function watchOutages(
  { environment, onTrouble, warn }: ClientOptions,
  cause: () => ViewstampError | undefined,
): OutageWatch | undefined {
  if (onTrouble !== undefined) return new OutageWatch(environment, cause, REPORT_AFTER_MS, onTrouble);
  if (warn === undefined) return undefined;
  return new OutageWatch(environment, cause, WARN_AFTER_MS, (problem) => {
    if (problem !== undefined)
      warn(`still waiting for the cluster after ${WARN_AFTER_MS / 1000} s: ${problem.message}`);
  });
}

export class OutageWatch {
  readonly #environment: Environment;
  readonly #cause: () => ViewstampError | undefined;
  readonly #afterMs: number;
  readonly #handlers: Handlers<[ViewstampError | undefined]>;
  #timer: Timer | undefined;
  /** Consecutive checks that found a problem. Counting, unlike timing, is not inflated by a pause of this process. */
  #failedChecks = 0;

  constructor(
    environment: Environment,
    cause: () => ViewstampError | undefined,
    afterMs: number,
    onTrouble: NonNullable<ClientTuning["onTrouble"]>,
  ) {
    this.#environment = environment;
    this.#cause = cause;
    this.#afterMs = afterMs;
    this.#handlers = new Handlers(environment);
    this.#handlers.add(onTrouble);
    this.#check();
  }

  /** Reports a recovery without waiting for the next check. */
  checkRecovery(): void {
    if (this.#timer !== undefined && this.#failedChecks > 0 && this.#cause() === undefined) this.#recovered();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #check(): void {
    this.#timer = this.#environment.setTimer(CHECK_EVERY_MS, () => this.#check(), true);
    const cause = this.#cause();
    if (cause === undefined) this.#recovered();
    else if (this.#failedChecks++ * CHECK_EVERY_MS === this.#afterMs) this.#handlers.call(cause);
  }

  #recovered(): void {
    const wasReported = this.#failedChecks * CHECK_EVERY_MS > this.#afterMs;
    this.#failedChecks = 0;
    if (wasReported) this.#handlers.call(undefined);
  }
}
