/**
 * A client's requests that stand here, in the order they were made.
 * @module
 */
import { InOrder } from "./order.ts";
import type { LineRequest } from "./request.ts";

export class RequestQueue {
  readonly #all: InOrder<LineRequest> = new InOrder();
  /** Of them, those of which it is not known what they come to. None changes that while it stands here. */
  readonly #undecided: InOrder<LineRequest> = new InOrder();
  /** How many of those ask for each name: nobody looks through all of them for what most do not ask for. */
  readonly #counts: Map<string, number> = new Map();

  get first(): LineRequest | undefined {
    return this.#all.first;
  }

  get last(): LineRequest | undefined {
    return this.#all.last;
  }

  get undecided(): InOrder<LineRequest> {
    return this.#undecided;
  }

  add(request: LineRequest): void {
    this.#all.add(request);
    if (request.isDecided) return;
    this.#undecided.add(request);
    for (const name of request.names) this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
  }

  /** Nothing, if it does not stand here. */
  remove(request: LineRequest): void {
    if (!this.#all.remove(request) || !this.#undecided.remove(request)) return;
    for (const name of request.names) {
      const count = this.#counts.get(name)! - 1;
      if (count === 0) this.#counts.delete(name);
      else this.#counts.set(name, count);
    }
  }

  /** Takes out those that `isTaken`, in their order. */
  take(isTaken: (request: LineRequest) => boolean): LineRequest[] {
    const taken = [...this.#all].filter(isTaken);
    for (const request of taken) this.remove(request);
    return taken;
  }

  /** Whether one that is not decided asks for any of these. */
  isWanted(names: readonly string[]): boolean {
    return names.some((name) => this.#counts.has(name));
  }
}
