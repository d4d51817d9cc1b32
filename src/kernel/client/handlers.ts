/**
 * Implements a list of a user's event callbacks, which may be added and removed at any time. A callback that throws
 * affects neither the other callbacks nor the client.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";

export class Handlers<Arguments extends unknown[]> {
  readonly #environment: Environment;
  /** The key is a counter, because the same function may be added twice. */
  readonly #all = new Map<number, (...values: Arguments) => void>();
  #next = 0;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  get size(): number {
    return this.#all.size;
  }

  add(handler: (...values: Arguments) => void): () => void {
    const key = this.#next++;
    this.#all.set(key, handler);
    return () => {
      this.#all.delete(key);
    };
  }

  /**
   * Calls the handlers in the order they were added. As with event listeners, an exception does not stop the others; it
   * is thrown as an uncaught error after this event-loop iteration.
   */
  call(...values: Arguments): void {
    for (const handler of [...this.#all.values()]) {
      try {
        handler(...values);
      } catch (error) {
        this.#environment.afterIteration(() => {
          throw error;
        });
      }
    }
  }
}
