/**
 * Finds the steps that change `job.data`. A replay skips a finished step, and would go on without the change. The
 * handler itself may change the data, because every replay repeats that.
 * @module
 */
import { contentsOf, fill, isContainer } from "../contents.ts";

/** The handler may get a call's result through this many promises. */
const REACTION_MICROTASKS = 32;

export class DataGuard {
  readonly #job: { readonly data: unknown };
  /** The data as the handler has left it, and the contents of each object in it. */
  #data: unknown;
  readonly #contents: Map<object, readonly unknown[]> = new Map();
  /** The running tries during which the data has changed. */
  #suspects: Set<object> | undefined;
  #begun = 0;
  #isTurnWatched = false;

  constructor(job: { readonly data: unknown }) {
    this.#job = job;
  }

  /** Call when only the handler can have changed the data. */
  #accept(): void {
    if (this.#suspects?.size || !this.#hasChanged) return;
    this.#data = this.#job.data;
    this.#contents.clear();
    const found = new Set([this.#data]);
    for (const value of found) {
      if (!isContainer(value)) continue;
      const contents = contentsOf(value);
      this.#contents.set(value, contents);
      for (const part of contents) if (typeof part === "object") found.add(part);
    }
  }

  /**
   * Call before the handler's step begins. The handler may change the data until its next `await`, and this microtask
   * comes before any in which that step goes on.
   */
  acceptTurn(): void {
    this.#begun++;
    this.#accept();
    if (this.#isTurnWatched) return;
    this.#isTurnWatched = true;
    void Promise.resolve().then(() => {
      this.#isTurnWatched = false;
      this.#accept();
    });
  }

  /**
   * The handler may put a step's result into the data while other steps run. None of those can act in the microtasks
   * that follow, unless the handler begins one.
   */
  async acceptReaction(): Promise<void> {
    if (this.#contents.size === 0) return;
    const begun = this.#begun;
    for (let count = 0; count < REACTION_MICROTASKS; count++) await undefined;
    if (begun === this.#begun) this.#accept();
  }

  /** Call when only these tries can have changed it. */
  check(tries: Iterable<object>): void {
    if (this.#hasChanged) for (const one of tries) (this.#suspects ??= new Set()).add(one);
  }

  /**
   * Whether the data changed during a try that has ended. The last such try puts the data back, so a handler that
   * catches its failure sees what a replay will.
   */
  ended(one: object): boolean {
    if (!this.#suspects?.delete(one)) return false;
    if (this.#suspects.size > 0) return true;
    Reflect.set(this.#job, "data", this.#data);
    for (const [value, contents] of this.#contents) if (!has(value, contents)) fill(value, contents);
    return true;
  }

  get #hasChanged(): boolean {
    if (!Object.is(this.#job.data, this.#data)) return true;
    for (const [value, contents] of this.#contents) if (!has(value, contents)) return true;
    return false;
  }
}

function has(value: object, expected: readonly unknown[]): boolean {
  const contents = contentsOf(value);
  return contents.length === expected.length && contents.every((part, index) => Object.is(part, expected[index]));
}
