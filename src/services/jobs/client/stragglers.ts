/**
 * The handler and the steps of one attempt that have timed out, but still run. JavaScript cannot stop them, so what
 * must not overlap them waits instead. Each counts for a bounded time, because it may never end.
 * @module
 */
import type { Environment, Timer } from "../../../kernel/protocol/environment.ts";
import { TIMEOUTS } from "./timeouts.ts";

interface Straggler {
  /** The handler has none. */
  readonly step: string | undefined;
  readonly timer: Timer;
  readonly waiters: (() => void)[];
}

export class Stragglers {
  readonly #timers: Environment;
  #running: Map<object, Straggler> | undefined;

  constructor(timers: Environment) {
    this.#timers = timers;
  }

  add(work: object, step?: string): void {
    if (this.#running?.has(work)) return;
    const timer = this.#timers.setTimer(TIMEOUTS.stragglerMs, () => this.delete(work), true);
    (this.#running ??= new Map()).set(work, { step, timer, waiters: [] });
  }

  delete(work: object): void {
    const straggler = this.#running?.get(work);
    if (straggler === undefined) return;
    this.#running!.delete(work);
    straggler.timer.cancel();
    for (const resolve of straggler.waiters) resolve();
  }

  /** Resolves when those that `matters` selects have ended. It is `undefined` if they have. */
  ended(matters: (step: string | undefined) => boolean): Promise<unknown> | undefined {
    if (!this.#running?.size) return undefined;
    const awaited = [...this.#running.values()].filter(({ step }) => matters(step));
    if (awaited.length === 0) return undefined;
    return Promise.all(awaited.map(({ waiters }) => new Promise<void>((resolve) => waiters.push(resolve))));
  }
}
