/**
 * Checks a request with a callback. The callback runs once, its outcome is the request's, and losing the lock ends the
 * request at once.
 * @module
 */

import { ExecutionError } from "../../../../../src/services/locks/recipes/redlock.ts";
import type { Violated } from "../../../../../src/testing/simulator/workload/contract.ts";
import type { LockWitness } from "../../rules/lock-witness.ts";
import { believes, type Hold } from "./holds.ts";
import { isRefusal } from "./waits.ts";

/** How a callback ends. The first two are synchronous. */
export type Ending = "returns" | "throws" | "resolves" | "rejects";

export const ENDINGS: readonly Ending[] = ["returns", "throws", "resolves", "rejects"];

/** A request must have noticed the loss within this time. */
const SOON_MS = 1;

export class CallbackCheck {
  readonly isShort: boolean;
  readonly #throws: boolean;
  /** Whether the loss of a lock ends the request while the callback still runs. */
  readonly #endsWithLoss: boolean;
  readonly #violated: Violated;
  readonly #witness: LockWitness;
  readonly #result: object = {};
  readonly #error: Error = new Error("the callback throws");
  #holds: readonly Hold[] | undefined;
  /** Whether the locks were still held when the callback ended. */
  #wasHeld: boolean | undefined;
  #isSettled = false;

  constructor(ending: Ending, endsWithLoss: boolean, violated: Violated, witness: LockWitness) {
    this.isShort = ending === "returns" || ending === "throws";
    this.#throws = ending === "throws" || ending === "rejects";
    this.#endsWithLoss = endsWithLoss;
    this.#violated = violated;
    this.#witness = witness;
  }

  /** The callback has been called. `holds` is empty if the lock was not available. */
  begin(holds: readonly Hold[]): void {
    if (this.#holds !== undefined) this.#violated(9, "a lock request calls back twice");
    if (this.#isSettled) this.#violated(12, "a lock request calls back after its end");
    this.#holds = holds;
  }

  /** Ends the callback: returns its result, or throws. */
  end(): object {
    this.#wasHeld = this.#holds?.every(believes) === true;
    if (this.#throws) throw this.#error;
    return this.#result;
  }

  /** The callback has noticed the loss of its lock, and keeps running. */
  async goesOn(sleep: (ms: number) => Promise<void>): Promise<void> {
    await sleep(SOON_MS);
    if (this.#endsWithLoss && !this.#isSettled) this.#violated(13, "a lock request goes on after the loss of its lock");
    this.#witness.met("lost under a callback");
  }

  /** @throws the request's error, if it was refused before the callback ran */
  async judge(request: Promise<unknown>): Promise<void> {
    try {
      const given = await request;
      this.#isSettled = true;
      const isRight = given === this.#result && !this.#throws && this.#wasHeld === true;
      if (!isRight) this.#violated(9, `a lock request gives ${String(given)}, which is not what came of its callback`);
    } catch (error) {
      this.#isSettled = true;
      if (this.#holds === undefined) throw error;
      this.#judgeError(error, this.#holds);
    }
  }

  #judgeError(error: unknown, holds: readonly Hold[]): void {
    if (error === this.#error) {
      const isRight = this.#throws && (this.#wasHeld === true || (this.#wasHeld === false && !this.#endsWithLoss));
      if (!isRight) this.#violated(13, "a lock request gives the error of its callback, which had lost the lock");
      this.#witness.met("threw under a callback");
      return;
    }
    // A steal may come between the end of the callback and the release, and be reported after both.
    const cause = error instanceof ExecutionError ? error.cause : error;
    const isStolen = cause instanceof DOMException && cause.name === "AbortError";
    const hadIt = (this.#wasHeld === true && !isStolen) || (this.#wasHeld === undefined && holds.every(believes));
    if (!isRefusal(error) || hadIt)
      this.#violated(9, `a lock request gives ${String(error)}, and its callback had the lock`);
  }
}
