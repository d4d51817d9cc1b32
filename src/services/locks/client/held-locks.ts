/**
 * The object that the holder of several locks receives.
 * @module
 */

import { type CheckedController, checkedController } from "../../../kernel/client/checked-signal.ts";
import type { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { Use } from "./claim.ts";
import { showFields } from "./inspect.ts";
import type { AcquiredLocks, Lock } from "./types.ts";

/** After a release, the name of a lock that had been stolen. Sometimes only the reply to the release reveals that. */
export function stolenNameOf(held: AcquiredLocks): string | undefined {
  return held instanceof HeldLocks ? held.stolenName : undefined;
}

/** For a holder that has stopped its work by other means when `maxHoldMs` passes. */
export function skipDelayAtLimit({ locks }: AcquiredLocks): void {
  for (const use of locks as readonly Use[]) use.skipDelayAtLimit();
}

/** The group counts as held while every one of its locks is. */
export class HeldLocks implements AcquiredLocks {
  static {
    showFields(HeldLocks, ({ locks }) => ({ locks }));
  }

  readonly #uses: readonly Use[];
  #controller: CheckedController | undefined;
  #lossListener: ((loss: ViewstampError) => void) | undefined;

  constructor(uses: readonly Use[]) {
    this.#uses = uses;
    for (const use of uses) use.onLoss((loss) => this.#lost(loss));
  }

  get locks(): readonly Lock[] {
    return this.#uses;
  }

  get names(): readonly string[] {
    return this.#uses.map(({ name }) => name);
  }

  get age(): number {
    return Math.min(...this.#uses.map(({ age }) => age));
  }

  get uses(): readonly Use[] {
    return this.#uses;
  }

  get signal(): AbortSignal {
    for (const use of this.#uses) use.watch();
    this.#controller ??= checkedController(() => this.#check());
    this.#check();
    return this.#controller.signal;
  }

  /** Whether all of the locks were released or lost. */
  get isOver(): boolean {
    return this.#uses.every(({ isOver }) => isOver);
  }

  /** The error of the first lock that was lost. */
  get loss(): ViewstampError | undefined {
    return this.#uses.find(({ loss }) => loss !== undefined)?.loss;
  }

  get isOverrun(): boolean {
    return this.#uses.some(({ isOverrun }) => isOverrun);
  }

  get stolenName(): string | undefined {
    return this.#uses.find(({ stolenName }) => stolenName !== undefined)?.stolenName;
  }

  get stopError(): ViewstampError | undefined {
    return this.#uses.find(({ stopError }) => stopError !== undefined)?.stopError;
  }

  get isGivenUp(): boolean {
    return this.#uses.some(({ isGivenUp }) => isGivenUp);
  }

  get hasCallback(): boolean {
    return this.#uses.some(({ hasCallback }) => hasCallback);
  }

  beginCallback(): void {
    for (const use of this.#uses) use.beginCallback(this.#uses);
  }

  async endCallback(hasThrown: boolean): Promise<void> {
    await Promise.all(this.#uses.map((use) => use.endCallback(hasThrown)));
  }

  get(name: string): Lock | undefined {
    return this.#uses.find((use) => use.name === name);
  }

  assertHeld(): void {
    for (const use of this.#uses) use.assertHeld();
  }

  release(): Promise<void> {
    const returned = this.letGo() ?? Promise.resolve();
    // The caller may ignore the promise without causing an unhandled rejection.
    returned.catch(() => {});
    return returned;
  }

  /** The block may have ended with an aborted write, so a lock past its `maxHoldMs` is left to its delay. */
  [Symbol.asyncDispose](): Promise<void> {
    if (!this.isOverrun) return this.release();
    this.checkExpiry();
    return Promise.resolve();
  }

  checkExpiry(): void {
    for (const use of this.#uses) use.checkExpiry();
  }

  /** Releases all locks. Returns a promise unless other clients can have them at once. */
  letGo(): Promise<void> | undefined {
    const returned = this.#uses.map((use) => use.letGo()).filter((one) => one !== undefined);
    return returned.length === 0 ? undefined : Promise.all(returned).then(() => {});
  }

  /** Sets the listener for a loss before the release, and for `stopError`. */
  onLoss(listener: (loss: ViewstampError) => void): void {
    this.#lossListener = listener;
  }

  #check(): void {
    this.checkExpiry();
    // In a group either may have come first, so a signal that is created after both reports the real loss.
    const worstReason = this.loss ?? this.stopError;
    if (worstReason !== undefined) this.#controller?.abort(worstReason);
  }

  #lost(loss: ViewstampError): void {
    this.#controller?.abort(loss);
    this.#lossListener?.(loss);
    // The locks share one `maxHoldMs`, so all of them end before the holder continues.
    if (loss.data["reason"] === "maxHoldMs") for (const use of this.#uses) use.expire();
  }
}
