/**
 * Finds the promises that have lost a race. A handler that has left a wait behind looks like one that is waiting for
 * it, unless the promise notes how it is used. The language defines what is observed here: `await` and the combinators
 * read a promise's `constructor`, and a combinator then calls `then` with the function that settles its own promise.
 * @module
 */

/** A use of a promise. One without fields is an `await`. */
interface Use {
  /** A combinator is decided once a callback that all its promises share has been called. */
  callbacks?: readonly [Callback, Callback];
  derived?: WatchedPromise<unknown>;
  /** Set for a `then` without a second callback. */
  passesFailure?: boolean;
}

type Callback = (value: unknown) => unknown;

const called: WeakSet<Callback> = new WeakSet();
/** The native `then` reads `constructor` too. */
let isOwnRead = false;

/** The hooks are on a prototype of their own, because setting them on a plain promise slows down all promises in V8. */
export class WatchedPromise<Value> extends Promise<Value> {
  /** Called in the async context of each use. */
  onAwait: (() => void) | undefined;
  readonly #uses: Use[] = [];

  static {
    Object.defineProperty(WatchedPromise.prototype, "constructor", {
      get(this: object): unknown {
        if (#uses in this && !isOwnRead) {
          this.#uses.push({});
          this.onAwait?.();
        }
        // With any other answer a combinator would wrap the promise, and hide its own callbacks.
        return Promise;
      },
    });
  }

  /** Whether the promise has been used, but only in races that are decided. False if in doubt. */
  static hasLost(promise: Promise<unknown>): boolean {
    return WatchedPromise.#isOnlyIn(promise, (callbacks) => callbacks.some((one) => called.has(one)));
  }

  /** Whether the promise has been used, but only in combinators. Any other promise may have decided those unseen. */
  static mayHaveLost(promise: Promise<unknown>): boolean {
    return WatchedPromise.#isOnlyIn(promise, () => true);
  }

  static #isOnlyIn(promise: Promise<unknown>, counts: (combinator: readonly Callback[]) => boolean): boolean {
    const isIn = ({ callbacks, derived }: Use): boolean =>
      derived === undefined ? callbacks !== undefined && counts(callbacks) : WatchedPromise.#isOnlyIn(derived, counts);
    return #uses in promise && promise.#uses.length > 0 && promise.#uses.every(isIn);
  }

  get isUsed(): boolean {
    return this.#uses.length > 0;
  }

  /** Whether any use may handle a rejection. True if in doubt. */
  get isFailureSeen(): boolean {
    return this.#uses.some(({ derived, passesFailure }) => passesFailure !== true || derived!.isFailureSeen);
  }

  // biome-ignore lint/suspicious/noThenProperty: this is a promise
  override then<Done = Value, Failed = never>(
    onDone?: ((value: Value) => Done | PromiseLike<Done>) | null,
    onFailed?: ((reason: unknown) => Failed | PromiseLike<Failed>) | null,
  ): Promise<Done | Failed> {
    const last = this.#uses.at(-1);
    if (
      last !== undefined &&
      (last.callbacks ?? last.derived) === undefined &&
      isBuiltIn(onDone) &&
      isBuiltIn(onFailed)
    ) {
      last.callbacks = [onDone, onFailed];
      return this.#unwatchedThen(noting(onDone), noting(onFailed)) as Promise<Done>;
    }
    const derived = new WatchedPromise<Done | Failed>((resolve, reject) => {
      this.#unwatchedThen(onDone as Callback, onFailed as Callback).then(resolve as Callback, reject);
    });
    derived.onAwait = this.onAwait;
    this.#uses.push({ derived, passesFailure: typeof onFailed !== "function" });
    this.onAwait?.();
    return derived;
  }

  /** Keeps a rejection that the handler awaits only later from ending the process. */
  markHandled(): void {
    void this.#unwatchedThen(undefined, () => {});
  }

  #unwatchedThen(onDone: Callback | undefined, onFailed: Callback): Promise<unknown> {
    isOwnRead = true;
    const promise = super.then(onDone, onFailed);
    isOwnRead = false;
    return promise;
  }
}

function isBuiltIn(callback: unknown): callback is Callback {
  return typeof callback === "function" && callback.name === "" && String(callback).includes("[native code]");
}

function noting(callback: Callback): Callback {
  return (value) => {
    called.add(callback);
    return callback(value);
  };
}
