/**
 * Keyv takes a failed read for a miss, and Keyv 5 starts all calls of a batch at once. So calls wait here for capacity
 * in the client instead of failing with `Overloaded`.
 * @module
 */
import { isTransient } from "../../kernel/client/retry.ts";
import { hasCode } from "../../kernel/protocol/errors.ts";
import { backoffMs } from "../../kernel/util/backoff.ts";
import { Queue } from "../../kernel/util/queue.ts";

/** A quarter of a client's default `maxOutstanding`, which leaves capacity for the program's other calls. */
const MAX_RUNNING = 256;
/** With the delays below, a call gives up after about ten seconds in which no call succeeded. */
const MAX_RETRIES = 20;
const FIRST_RETRY_MS = 10;
const MAX_RETRY_MS = 1000;

const throttles: WeakMap<object, Throttle> = new WeakMap();

/** All stores on one client share a throttle. */
export function throttleOf(client: object): Throttle {
  return throttles.getOrInsertComputed(client, () => new Throttle());
}

export class Throttle {
  readonly #waiting: Queue<{ resolve(): void; reject(error: unknown): void }> = new Queue();
  #running = 0;
  #successes = 0;

  /** Starts calls in order. `call` must be idempotent. */
  async run<Result>(call: () => Promise<Result>): Promise<Result> {
    if (this.#running < MAX_RUNNING) this.#running++;
    else await new Promise<void>((resolve, reject) => this.#waiting.push({ resolve, reject }));
    try {
      return await this.#retryingOverload(call);
    } catch (error) {
      // In an outage, each waiting call would otherwise wait for the timeouts of all calls before it.
      if (isTransient(error))
        for (let next = this.#waiting.shift(); next; next = this.#waiting.shift()) next.reject(error);
      throw error;
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#running--;
      else next.resolve();
    }
  }

  async #retryingOverload<Result>(call: () => Promise<Result>): Promise<Result> {
    for (let retries = 0; ;) {
      const successes = this.#successes;
      try {
        const result = await call();
        this.#successes++;
        return result;
      } catch (error) {
        if (!hasCode(error, "Overloaded") || retries === MAX_RETRIES) throw error;
      }
      const delayMs = backoffMs(FIRST_RETRY_MS, retries, { maxMs: MAX_RETRY_MS, jitter: Math.random() });
      await new Promise((resolve) => setTimeout(resolve, delayMs));
      retries = this.#successes === successes ? retries + 1 : 0;
    }
  }
}
