/**
 * The timed steps of a request or a revocation.
 * @module
 */
import type { TraceCard } from "../protocol.ts";

const MAX_STEPS = 40;

export class Steps {
  readonly #startedAt = performance.now();
  readonly #steps: Map<string, TraceCard["steps"][number]> = new Map();

  get all(): TraceCard["steps"] {
    return [...this.#steps.values()];
  }

  /** Messages are repeated and relayed, so only the first step with each key counts. */
  add(text: string, key: string = text): void {
    if (this.#steps.has(key)) return;
    this.#steps.set(key, { ms: Math.round(performance.now() - this.#startedAt), text });
    if (this.#steps.size > MAX_STEPS) this.#steps.delete(this.#steps.keys().next().value!);
  }
}
