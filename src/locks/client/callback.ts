/**
 * A callback that runs under a lock, or under several: whatever comes first decides, its result or the loss.
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";
import type { ViewstampError } from "../../protocol/errors.ts";
import { closedError, isClosed, isStolen, stolenError } from "./errors.ts";
import type { LockCallback } from "./types.ts";

/** What is held while the callback runs. */
export interface Holding {
  /** Why it is lost. */
  readonly loss: ViewstampError | undefined;
  /** Known when it is back: which lock was stolen before that, though nobody had heard of it. */
  readonly stolenName: string | undefined;
  /** Has this called when it is lost before it was given back. */
  onLoss(listener: (loss: ViewstampError) => void): void;
  /** Finds out whether it is lost: its timer may not have had its turn yet. */
  checkExpiry(): void;
  /** Gives it back; a promise if others cannot have it at once. */
  letGo(): Promise<void> | undefined;
}

type Iterations = Pick<Environment, "afterIteration">;

/** As it was here first: a program may put a library's promises in its place. */
const HostPromise = Promise;

/** As `await` does: whatever the promise of a callback has made of its own `then`, the lock is given back. */
const { then } = HostPromise.prototype;

/** How the promise of a request with a callback ends. */
export interface Ending<T> {
  readonly resolve: (result: T | Promise<T>) => void;
  readonly reject: (error: unknown) => void;
  /** From here on it is no crime if nobody hears how it ends. */
  readonly markHandled: () => void;
}

/** Who holds a lock for as long as he lives does not wait for the promise: when he ends, that must not end his process. */
export function requested<T>(begin: (ending: Ending<T>) => void): Promise<T> {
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
 * To be called when it is granted, or not available: runs the callback, gives back what is held, and only then says what
 * came of it. The callback runs in the context of the request (`AsyncLocalStorage`), not in that of another task of this
 * process whose release was the grant.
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

/** Where nothing is held. */
function callWithNone<T>(callback: LockCallback<T, null>, { resolve, reject }: Ending<Awaited<T>>): void {
  try {
    resolve(Promise.resolve(callback(null)));
  } catch (error) {
    reject(error);
  }
}

/** In the standard whoever steals a lock is called back before the robbed one's promise rejects. */
function afterSteal(environment: Iterations, report: () => void): void {
  environment.afterIteration(() => environment.afterIteration(report));
}

/** And hears what came of his callback only after that. */
export function endingAfterSteal<T>(environment: Iterations, { resolve, reject, markHandled }: Ending<T>): Ending<T> {
  return {
    resolve: (result) => afterSteal(environment, () => resolve(result)),
    reject: (error) => afterSteal(environment, () => reject(error)),
    markHandled,
  };
}

function rejectedLate(environment: Iterations, error: unknown): Promise<never> {
  const rejected = new Promise<never>((_, reject) => afterSteal(environment, () => reject(error)));
  // Of several locks that are lost the first one counts; nobody hears of the others, which is no crime.
  rejected.catch(() => {});
  return rejected;
}

/** Whatever the callback comes to after that is of no interest. */
function reportLoss(held: Holding, environment: Iterations, { resolve, reject, markHandled }: Ending<never>): void {
  const report = (loss: ViewstampError): void => {
    markHandled();
    if (isStolen(loss)) resolve(rejectedLate(environment, stolenError(`${loss.data["name"]}`)));
    else reject(loss);
  };
  const { loss } = held;
  if (loss === undefined) held.onLoss(report);
  // Whose client is closed before he is called has had nothing: he is told what all that wait are told.
  else report(isClosed(loss) ? closedError() : loss);
}

function callUnder<T, Held extends Holding>(
  held: Held,
  callback: LockCallback<T, Held>,
  { resolve, reject, markHandled }: Ending<Awaited<T>>,
): void {
  const stolenNameOf = (name: string): void => {
    markHandled();
    reject(stolenError(name));
  };
  const end = (report: () => void, notReturned: (error: unknown) => void): void => {
    const returned = held.letGo();
    if (returned === undefined) report();
    else returned.then(() => (held.stolenName === undefined ? report() : stolenNameOf(held.stolenName)), notReturned);
  };
  then.call(
    resultOf(held, callback),
    (result: Awaited<T>) => {
      // In a process that has just woken up a callback may be done before anybody says that its lock was lost meanwhile.
      held.checkExpiry();
      end(() => resolve(result), reject);
    },
    (error: unknown) => {
      // What the callback throws is what counts.
      const report = (): void => reject(error);
      end(report, report);
    },
  );
}

function resultOf<T, Held extends Holding>(held: Held, callback: LockCallback<T, Held>): Promise<Awaited<T>> {
  try {
    // By now nobody is to act under a lock that is lost; but whoever was robbed had it, and in the standard learns that.
    if (held.loss !== undefined && !isStolen(held.loss)) throw held.loss;
    return HostPromise.resolve(callback(held));
  } catch (error) {
    return HostPromise.reject(error);
  }
}
