/**
 * `singleFlight`: its options, and the callers of one client. Concurrent callers of a key queue locally, so that the
 * cluster sees one caller however many there are.
 * @module
 */

import { offAbort, onAbort } from "../../../kernel/client/aborts.ts";
import type { ClientCore } from "../../../kernel/client/contract.ts";
import { decodeValue } from "../../../kernel/protocol/codec/values.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { checkNumber, checkOption, MAX_TIMEOUT_MS, refuseUnknown } from "../../../kernel/protocol/option-checks.ts";
import { closedError, quoted } from "../client/errors.ts";
import { checkKey, readCallback, readSignal } from "../client/options.ts";
import type { Closing } from "../client/shutdown.ts";
import { MAX_ONCE_TTL_MS } from "../machine/messages.ts";
import { FlightClient, type FlightOutcome, type FlightRun, type FlightSpec, flightFailed } from "./flight-client.ts";

/** Options of `singleFlight`. Times are milliseconds. */
export interface SingleFlightOptions {
  /**
   * How long later callers get the result, at most 366 days. With 0, only the callers that waited for it get it.
   *
   * The time keeps running while the cluster is down, as the TTL of a key does.
   */
  readonly ttlMs: number;
  /**
   * Whether a waiting caller runs its own function after the running caller has thrown or died. Default `true`.
   *
   * With `false`, this call rejects with `FlightFailed` instead of taking over. If this call's own function fails, all
   * callers that wait for it reject too. The error's `data.failure` has the first 200 characters of what the function
   * threw.
   *
   * With `false`, a call that loses its session while it waits rejects with `SessionExpired`. Otherwise it keeps
   * waiting.
   */
  readonly retry?: boolean;
  /** Ends the wait. Has no effect once this call's function runs. */
  readonly signal?: AbortSignal;
  /** The longest wait. Has no effect once this call's function runs. Default: no limit. */
  readonly timeoutMs?: number;
  /**
   * The run counts as failed after this long, so that a function that hangs does not block the key. Default: no limit.
   */
  readonly maxHoldMs?: number;
}

/** Gives a waiting caller the outcome. With `undefined`, that caller must contact the cluster itself. */
type Follower = (outcome: FlightOutcome | undefined) => void;

export class SingleFlights {
  readonly #core: ClientCore;
  readonly #refusing: AbortSignal;
  readonly #client: FlightClient;
  /** By `retry` and key: the callers that wait behind the one that is contacting the cluster. */
  readonly #followers: Map<string, Set<Follower>> = new Map();

  constructor(core: ClientCore, closing: Closing) {
    this.#core = core;
    this.#refusing = closing.refusing;
    this.#client = new FlightClient(core, closing);
  }

  async call<T>(key: string, options: SingleFlightOptions, run: (run: FlightRun) => T): Promise<Awaited<T>> {
    const spec = readFlightSpec(key, options, run);
    const wait = this.#beginWait(key, options);
    const group = `${spec.retry} ${key}`;
    try {
      wait.signal.throwIfAborted();
      const outcome = (await this.#follow(group, wait.signal)) ?? (await this.#lead(group, spec, wait.signal));
      if ("error" in outcome) throw outcome.error;
      // Each caller decodes its own copy, the runner too, so that all get equal values and none can change another's.
      return decodeValue(outcome.value) as Awaited<T>;
    } finally {
      wait.end();
    }
  }

  #follow(group: string, signal: AbortSignal): Promise<FlightOutcome | undefined> | undefined {
    const followers = this.#followers.get(group);
    if (followers === undefined) {
      this.#followers.set(group, new Set());
      return undefined;
    }
    return new Promise((resolve) => {
      const follower: Follower = (outcome) => {
        followers.delete(follower);
        offAbort(signal, giveUp);
        resolve(outcome);
      };
      const giveUp = (): void => follower({ error: signal.reason });
      followers.add(follower);
      onAbort(signal, giveUp);
    });
  }

  async #lead(group: string, spec: FlightSpec, signal: AbortSignal): Promise<FlightOutcome> {
    const outcome = await this.#client.fly(spec, signal);
    const shared = sharedPart(outcome, spec, signal);
    const followers = this.#followers.get(group)!;
    const [next] = followers;
    if (shared === undefined && next !== undefined) next(undefined);
    else {
      this.#followers.delete(group);
      for (const follower of followers) follower(shared);
    }
    return outcome;
  }

  /** A signal that aborts with the error that ends the wait. */
  #beginWait(
    key: string,
    { signal, timeoutMs = Number.POSITIVE_INFINITY }: SingleFlightOptions,
  ): { signal: AbortSignal; end: () => void } {
    const controller = new AbortController();
    const abort = (): void => controller.abort(this.#refusing.aborted ? closedError() : signal?.reason);
    const expire = (): void => {
      const text = `singleFlight got no result for ${quoted(key)} within ${timeoutMs} ms`;
      controller.abort(new ViewstampError("Timeout", text, { data: { timeoutMs }, cause: this.#core.trouble }));
    };
    const sources = signal === undefined ? [this.#refusing] : [this.#refusing, signal];
    for (const source of sources) source.aborted ? abort() : onAbort(source, abort);
    const timer =
      timeoutMs === Number.POSITIVE_INFINITY ? undefined : this.#core.environment.setTimer(timeoutMs, expire);
    const end = (): void => {
      timer?.cancel();
      for (const source of sources) offAbort(source, abort);
    };
    return { signal: controller.signal, end };
  }
}

/** The outcome for the callers behind this one, or `undefined` if the next of them must try. */
function sharedPart(outcome: FlightOutcome, spec: FlightSpec, signal: AbortSignal): FlightOutcome | undefined {
  if ("value" in outcome) return outcome;
  if (outcome.failure === undefined) return signal.aborted && outcome.error === signal.reason ? undefined : outcome;
  return spec.retry ? undefined : { error: flightFailed(spec.name, outcome.failure, outcome.error) };
}

function readFlightSpec(key: string, options: SingleFlightOptions, run: FlightSpec["run"]): FlightSpec {
  checkKey(key, "singleFlight");
  refuseUnknown(options, ["ttlMs", "retry", "signal", "timeoutMs", "maxHoldMs"], "singleFlight");
  const { ttlMs, retry = true, signal, timeoutMs, maxHoldMs } = options;
  checkNumber("ttlMs", ttlMs, 0, MAX_ONCE_TTL_MS);
  if (timeoutMs !== undefined && timeoutMs !== Number.POSITIVE_INFINITY)
    checkNumber("timeoutMs", timeoutMs, 1, MAX_TIMEOUT_MS);
  if (maxHoldMs !== undefined) checkNumber("maxHoldMs", maxHoldMs, 1, MAX_TIMEOUT_MS);
  checkOption(typeof retry === "boolean", "retry", "true or false", retry);
  readSignal(signal);
  return { name: key, ttlMs, retry, maxHoldMs, run: readCallback(run, "singleFlight") };
}
