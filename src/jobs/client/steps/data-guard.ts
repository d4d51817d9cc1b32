/**
 * Finds the steps that change `job.data`. A replay skips a finished step, and would go on without the change. The
 * handler itself may change the data, because every replay repeats that. JavaScript does not say who has made a
 * change, so one counts as the handler's only if no step could act at the time.
 * @module
 */
import { contentsOf, fill, isContainer } from "../contents.ts";

/** The handler may get a call's result through this many promises. */
const REACTION_MICROTASKS = 32;

export class DataGuard {
  readonly #job: { readonly data: unknown };
  readonly #running: () => readonly object[];
  /** The data as the handler has left it, and the contents of each object in it. */
  #data: unknown;
  readonly #contents: Map<object, readonly unknown[]> = new Map();
  /** The running tries during which the data has changed. */
  #suspects: Set<object> | undefined;
  /** Set while only the handler can act, although steps run. */
  #lull: "turn" | "reaction" | undefined;

  constructor(job: { readonly data: unknown }, running: () => readonly object[]) {
    this.#job = job;
    this.#running = running;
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
   * Call before the handler's step begins. If no other step can act, the handler may change the data until its next
   * `await`: this microtask comes before any in which the new step goes on.
   */
  acceptTurn(): void {
    const others = this.#lull === undefined ? this.#running() : [];
    if (others.length > 0) return this.check(others);
    this.#accept();
    if (this.#lull === "turn") return;
    this.#lull = "turn";
    void Promise.resolve().then(() => this.#endLull("turn"));
  }

  /**
   * The handler may put a call's result into the data while steps run. None of those acts in the microtasks that
   * follow, unless it awaits that call or the handler begins it.
   */
  async acceptReaction(): Promise<void> {
    this.#lull = "reaction";
    for (let count = 0; count < REACTION_MICROTASKS; count++) await undefined;
    this.#endLull("reaction");
  }

  #endLull(lull: "turn" | "reaction"): void {
    if (this.#lull !== lull) return;
    this.#lull = undefined;
    this.#accept();
  }

  /** Call when these tries may have changed it. */
  check(tries: Iterable<object> = this.#running()): void {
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
