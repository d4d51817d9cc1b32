/**
 * Runs the callback of a request under its locks. The callback's result or the loss of a lock, whichever comes first,
 * settles the request. A callback that a drain (drain.ts) has told to stop rejects its request when it ends.
 * @module
 */

import type { Environment } from "../../../kernel/protocol/environment.ts";
import type { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { hasHandlers, inScope, nextOrder } from "../../common/scopes.ts";
import { closedError, isClosed, isStolen, stolenError } from "./errors.ts";
import { type LockScope, running } from "./nesting.ts";
import type { Work } from "./shutdown.ts";
import type { LockCallback } from "./types.ts";

/** The lock or group of locks that is held while the callback runs. */
export interface Holding {
  /** Absent for a group. */
  readonly name?: string;
  readonly uses: readonly Work[];
  /** The error with which a lock was lost, if one was. */
  readonly loss: ViewstampError | undefined;
  /** The name of a lock that was stolen, if only the reply to its release revealed that. */
  readonly stolenName: string | undefined;
  /** Set once the client drains: the holder is told of a loss, but the lock is still held. */
  readonly stopError: ViewstampError | undefined;
  /** Whether `close` has stopped waiting for the callback. The request then rejects, but the lock is still held. */
  readonly isGivenUp: boolean;
  /** Whether `maxHoldMs` has passed, and the lock is released by itself after its delay. */
  readonly isOverrun: boolean;
  beginCallback(): void;
  /** Takes the place of `letGo` during a drain. Never rejects. */
  endCallback(hasThrown: boolean): Promise<void>;
  /** Sets the listener for a loss before the release, and for `stopError`. */
  onLoss(listener: (loss: ViewstampError) => void): void;
  /** Reads the clock, and declares the lock lost if a deadline has passed whose timer has not run yet. */
  checkExpiry(): void;
  /** Releases. Returns a promise unless other clients can have the lock at once. */
  letGo(): Promise<void> | undefined;
}

type Iterations = Pick<Environment, "afterIteration">;

/** The native `Promise`, captured because an application may replace the global with a library's. */
const HostPromise = Promise;

/**
 * Like `await`, the client uses the native `then`, so the lock is released even if a callback's promise overrides it.
 */
const { then } = HostPromise.prototype;

/** Settles the promise of a request that has a callback. */
export interface Ending<T> {
  readonly resolve: (result: T | Promise<T>) => void;
  readonly reject: (error: unknown) => void;
  /** Keeps a later rejection from being reported as unhandled. */
  readonly markHandled: () => void;
}

/**
 * Creates a promise whose rejection can be marked as handled. An application that holds a lock for its whole run does
 * not await the request, and losing the lock or closing the client must not crash it.
 */
export function requested<T>(begin: (ending: Ending<T>) => void): Promise<T> {
  // A program may have replaced the global `Promise` with a library that lacks `withResolvers`.
  let ending: Omit<Ending<T>, "markHandled"> | undefined;
  const promise = new Promise<T>((resolve, reject) => {
    ending = { resolve, reject };
  });
  const { resolve, reject } = ending!;
  const markHandled = (): void => void promise.catch(() => {});
  try {
    begin({ resolve, reject, markHandled });
  } catch (error) {
    reject(error);
  }
  return promise;
}

/**
 * Returns the function to call with the grant, or with `undefined` if the lock is unavailable. That runs the callback,
 * releases, and then settles the request. The callback runs in the request's `AsyncLocalStorage` context, not in that
 * of the task whose release caused the grant.
 */
export function callingUnder<T, Held extends Holding>(
  callback: LockCallback<T, Held | null>,
  environment: Iterations,
  ending: Ending<Awaited<T>>,
): (held: Held | undefined) => void {
  let held: Held | undefined;
  let call = (): void => {};
  new Promise<void>((granted) => {
    call = granted;
  }).then(() => {
    if (held !== undefined) callUnder(held, callback, ending);
    else callWithNone(callback, ending);
  });
  return (given) => {
    held = given;
    if (held !== undefined) reportLoss(held, environment, ending);
    call();
  };
}

/** Runs the callback of an `ifAvailable` request that got no lock. */
function callWithNone<T>(callback: LockCallback<T, null>, { resolve, reject }: Ending<Awaited<T>>): void {
  try {
    resolve(Promise.resolve(callback(null)));
  } catch (error) {
    reject(error);
  }
}

/** Delays `report`, because the standard runs a steal's callback before it rejects the preempted request. */
export function afterSteal(environment: Iterations, report: () => void): void {
  environment.afterIteration(() => environment.afterIteration(report));
}

/** Delays the result of a steal likewise, so that it settles after the preempted request has rejected. */
export function endingAfterSteal<T>(environment: Iterations, { resolve, reject, markHandled }: Ending<T>): Ending<T> {
  return {
    resolve: (result) => afterSteal(environment, () => resolve(result)),
    reject: (error) => afterSteal(environment, () => reject(error)),
    markHandled,
  };
}

function rejectedLate(environment: Iterations, error: unknown): Promise<never> {
  const rejected = new Promise<never>((_, reject) => afterSteal(environment, () => reject(error)));
  // If several locks are lost, only the first loss is reported. The others must not count as unhandled.
  rejected.catch(() => {});
  return rejected;
}

/** Rejects the request as soon as a lock is lost. The callback's result is then ignored. */
function reportLoss(held: Holding, environment: Iterations, { resolve, reject, markHandled }: Ending<never>): void {
  const report = (loss: ViewstampError): void => {
    if (held.loss === undefined && !held.isGivenUp) return;
    markHandled();
    if (isStolen(loss)) resolve(rejectedLate(environment, stolenError(`${loss.data["name"]}`)));
    else reject(loss);
  };
  const { loss } = held;
  if (loss === undefined) held.onLoss(report);
  // If the client closed before the callback ran, the request rejects like any other waiting request.
  else report(isClosed(loss) ? closedError() : loss);
}

function callUnder<T, Held extends Holding>(
  held: Held,
  callback: LockCallback<T, Held>,
  ending: Ending<Awaited<T>>,
): void {
  const { resolve, reject, markHandled } = ending;
  if (held.stopError !== undefined) {
    // The drain began between the grant and the callback, so the request rejects like any other waiting request.
    held.letGo()?.catch(() => {});
    markHandled();
    return reject(closedError());
  }
  held.beginCallback();
  const stolenNameOf = (name: string): void => {
    markHandled();
    reject(stolenError(name));
  };
  // The handler of a job may be suspended inside the callback, which then never ends.
  const release = (): void => {
    if (held.stopError !== undefined) return endStopped(held, scope, true, ending);
    if (held.isOverrun) return endOverrun(held, scope, ending);
    scope.isOpen = false;
    held.letGo()?.catch(() => {});
  };
  const scope: LockScope = { order: hasHandlers() ? nextOrder() : 0, isOpen: true, release, held };
  const end = (report: () => void, notReturned: (error: unknown) => void): void => {
    scope.isOpen = false;
    const returned = held.letGo();
    if (returned === undefined) report();
    else returned.then(() => (held.stolenName === undefined ? report() : stolenNameOf(held.stolenName)), notReturned);
  };
  running.scope = scope;
  const outcome = scope.order === 0 ? resultOf(held, callback) : inScope(scope, () => resultOf(held, callback));
  running.scope = undefined;
  then.call(
    outcome,
    (result: Awaited<T>) => {
      // After a pause of the process, the callback may finish before a timer reports that the lock was lost.
      held.checkExpiry();
      if (held.stopError !== undefined) return endStopped(held, scope, false, ending);
      end(() => resolve(result), reject);
    },
    (error: unknown) => {
      if (held.stopError !== undefined) return endStopped(held, scope, true, ending);
      // The callback's error takes precedence over a failed release.
      const report = (): void => reject(error);
      if (!held.isOverrun) return end(report, report);
      endOverrun(held, scope, ending);
      report();
    },
  );
}

/** A callback that was told to stop may have returned with its work half done, so its result is ignored. */
function endStopped(held: Holding, scope: LockScope, hasThrown: boolean, ending: Ending<never>): void {
  scope.isOpen = false;
  ending.markHandled();
  void held.endCallback(hasThrown).then(() => ending.reject(held.stopError));
}

/** Leaves the lock to its delay. A drain that begins meanwhile finds a callback that has thrown. */
function endOverrun(held: Holding, scope: LockScope, ending: Ending<never>): void {
  scope.isOpen = false;
  held.onLoss(() => held.stopError && endStopped(held, scope, true, ending));
}

function resultOf<T, Held extends Holding>(held: Held, callback: LockCallback<T, Held>): Promise<Awaited<T>> {
  try {
    // A callback does not start under a lost lock. A stolen lock is the exception, because the standard runs that
    // callback.
    if (held.loss !== undefined && !isStolen(held.loss)) throw held.loss;
    return HostPromise.resolve(callback(held));
  } catch (error) {
    return HostPromise.reject(error);
  }
}
