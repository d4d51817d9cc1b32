/**
 * Several locks in the hands of one holder.
 * @module
 */

import { type CheckedController, checkedController } from "../../client/checked-signal.ts";
import type { ViewstampError } from "../../protocol/errors.ts";
import type { Use } from "./claim.ts";
import { showFields } from "./inspect.ts";
import type { AcquiredLocks, Lock } from "./types.ts";

/** Of locks that were released, one that was stolen before: the news may come with the answer only. */
export function stolenNameOf(held: AcquiredLocks): string | undefined {
  return held instanceof HeldLocks ? held.stolenName : undefined;
}

/** Held as long as each of them is. */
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

  get signal(): AbortSignal {
    this.#controller ??= checkedController(() => this.#check());
    this.#check();
    return this.#controller.signal;
  }

  /** Why the first of those that are lost is. */
  get loss(): ViewstampError | undefined {
    return this.#uses.find(({ loss }) => loss !== undefined)?.loss;
  }

  get stolenName(): string | undefined {
    return this.#uses.find(({ stolenName }) => stolenName !== undefined)?.stolenName;
  }

  get(name: string): Lock | undefined {
    return this.#uses.find((use) => use.name === name);
  }

  assertHeld(): void {
    for (const use of this.#uses) use.assertHeld();
  }

  release(): Promise<void> {
    const returned = this.letGo() ?? Promise.resolve();
    // Whoever asks for the promise sees its rejection; nobody has to ask.
    returned.catch(() => {});
    return returned;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  /** Finds out whether one is lost. */
  checkExpiry(): void {
    for (const use of this.#uses) use.checkExpiry();
  }

  /** Releases all of them; a promise if others cannot have one at once. */
  letGo(): Promise<void> | undefined {
    const returned = this.#uses.map((use) => use.letGo()).filter((one) => one !== undefined);
    return returned.length === 0 ? undefined : Promise.all(returned).then(() => {});
  }

  /** Has this called when the first of them is lost before it was released. */
  onLoss(listener: (loss: ViewstampError) => void): void {
    this.#lossListener = listener;
  }

  #check(): void {
    this.checkExpiry();
    if (this.loss !== undefined) this.#controller?.abort(this.loss);
  }

  #lost(loss: ViewstampError): void {
    this.#controller?.abort(loss);
    this.#lossListener?.(loss);
    // They have one limit: whoever hears that it is over finds none of them in use any more.
    if (loss.data["reason"] === "maxHoldMs") for (const use of this.#uses) use.expire();
  }
}
