/**
 * The handler's return and its commits, which end the job, and so wait for the job's steps.
 *
 * A step that the handler has got past may have lost to a timer and never end, or may belong to a function that was not
 * awaited and still be needed. The worker cannot tell these apart, so it waits a bounded time for each try. A last try
 * that is cut off goes to `onError`, and gets no record: a replay would give that failure to a handler that has gone on
 * without it.
 * @module
 */
import type { Scope } from "../../../common/scopes.ts";
import { type Call, hasLost, isNested } from "./delivery.ts";
import { WatchedPromise } from "./races.ts";
import type { Try } from "./step-tries.ts";

interface Ending {
  /** A commit inside a step cannot wait for that step. */
  readonly scopes: readonly Scope[];
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

interface Failure {
  readonly call: Call;
  readonly error: unknown;
}

const isUnseen = ({ call }: Failure): boolean => !call.promise.isUsed;

export class Endings {
  readonly #pending: ReadonlyMap<string, Call>;
  readonly #running: ReadonlySet<Try>;
  #waiting: Ending[] = [];
  /** The failures that the handler could not have seen by then. */
  readonly #unseen: Failure[] = [];

  constructor(pending: ReadonlyMap<string, Call>, running: ReadonlySet<Try>) {
    this.#pending = pending;
    this.#running = running;
  }

  get isAwaited(): boolean {
    return this.#waiting.length > 0;
  }

  /**
   * Whether an ending waits for a try that the handler has got past, as when its own timer has won. Such a try may
   * never end. One whose promise is unused was only started without `await`.
   */
  hasPassed({ call, scope }: Try): boolean {
    return call.promise.isUsed && !isNested(call) && this.#waiting.some(({ scopes }) => !scopes.includes(scope));
  }

  /** See `Run.finish`. */
  add(scopes: readonly Scope[]): Promise<void> | undefined {
    if (this.#unseen.length === 0 && this.#obstacleTo(scopes) === undefined) return undefined;
    return new Promise((resolve, reject) => this.#waiting.push({ scopes, resolve, reject }));
  }

  failed(failure: Failure): void {
    if (isUnseen(failure)) this.#unseen.push(failure);
  }

  /** Call when the handler has had every record. Returns whether an ending has settled. */
  settle(waitsForLosers: boolean): boolean {
    const waiting = this.#waiting;
    if (waiting.length === 0) return false;
    const failure = this.#unseen.find(isUnseen);
    this.#waiting = waiting.filter(({ scopes, resolve, reject }) => {
      const obstacle = this.#obstacleTo(scopes);
      if (obstacle === "steps" || (obstacle === "losers" && waitsForLosers)) return true;
      if (failure === undefined) resolve();
      else reject(failure.error);
      return false;
    });
    return this.#waiting.length < waiting.length;
  }

  /** The attempt is over, so there is nothing left to wait for. */
  release(): void {
    for (const { resolve } of this.#waiting.splice(0)) resolve();
  }

  #obstacleTo(scopes: readonly Scope[]): "steps" | "losers" | undefined {
    if (this.#pending.size === 0) return undefined;
    const tries = [...this.#running].filter(({ call, scope }) => scope.timeout === undefined && !isNested(call));
    const own = tries.find(({ scope }) => scopes.includes(scope))?.call;
    // The handler has got past these, as when its own timer has won. They may not have lost, so their retries stay.
    const passed = new Set(tries.map(({ call }) => call).filter(({ promise }) => WatchedPromise.mayHaveLost(promise)));
    for (const call of this.#pending.values())
      if (call.step !== undefined && call !== own && !isNested(call) && !hasLost(call) && !passed.has(call))
        return "steps";
    return tries.some(({ call }) => call !== own) ? "losers" : undefined;
  }
}
