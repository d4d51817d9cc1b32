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
  readonly robbed: string | undefined;
  /** Has this called when it is lost before it was given back. */
  onLoss(told: (loss: ViewstampError) => void): void;
  /** Finds out whether it is lost: its timer may not have had its turn yet. */
  lookAtClock(): void;
  /** Gives it back; a promise if others cannot have it at once. */
  letGo(): Promise<void> | undefined;
}

type Turns = Pick<Environment, "afterIteration">;

/** As it was here first: a program may put a library's promises in its place. */
const HostPromise = Promise;

/** As `await` does: whatever the promise of a callback has made of its own `then`, the lock is given back. */
const { then } = HostPromise.prototype;

/** How the promise of a request with a callback ends. */
export interface Ending<T> {
  readonly resolve: (result: T | Promise<T>) => void;
  readonly reject: (error: unknown) => void;
  /** From here on it is no crime if nobody hears how it ends. */
  readonly excuse: () => void;
}

/** Who holds a lock for as long as he lives does not wait for the promise: when he ends, that must not end his process. */
export function requested<T>(begin: (ending: Ending<T>) => void): Promise<T> {
  let ending: Omit<Ending<T>, "excuse"> | undefined;
  const promise = new Promise<T>((resolve, reject) => {
    ending = { resolve, reject };
  });
  const { resolve, reject } = ending!;
  const excuse = (): void => void promise.catch(() => {});
  try {
    begin({ resolve, reject, excuse });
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
  environment: Turns,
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
    if (held !== undefined) sayLoss(held, environment, ending);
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
function afterTheft(environment: Turns, say: () => void): void {
  environment.afterIteration(() => environment.afterIteration(say));
}

/** And hears what came of his callback only after that. */
export function endingOfThief<T>(environment: Turns, { resolve, reject, excuse }: Ending<T>): Ending<T> {
  return {
    resolve: (result) => afterTheft(environment, () => resolve(result)),
    reject: (error) => afterTheft(environment, () => reject(error)),
    excuse,
  };
}

function rejectedLate(environment: Turns, error: unknown): Promise<never> {
  const rejected = new Promise<never>((_, reject) => afterTheft(environment, () => reject(error)));
  // Of several locks that are lost the first one counts; nobody hears of the others, which is no crime.
  rejected.catch(() => {});
  return rejected;
}

/** Whatever the callback comes to after that is of no interest. */
function sayLoss(held: Holding, environment: Turns, { resolve, reject, excuse }: Ending<never>): void {
  const say = (loss: ViewstampError): void => {
    excuse();
    if (isStolen(loss)) resolve(rejectedLate(environment, stolenError(`${loss.data["name"]}`)));
    else reject(loss);
  };
  const { loss } = held;
  if (loss === undefined) held.onLoss(say);
  // Whose client is closed before he is called has had nothing: he is told what all that wait are told.
  else say(isClosed(loss) ? closedError() : loss);
}

function callUnder<T, Held extends Holding>(
  held: Held,
  callback: LockCallback<T, Held>,
  { resolve, reject, excuse }: Ending<Awaited<T>>,
): void {
  const robbedOf = (name: string): void => {
    excuse();
    reject(stolenError(name));
  };
  const end = (say: () => void, notReturned: (error: unknown) => void): void => {
    const returned = held.letGo();
    if (returned === undefined) say();
    else returned.then(() => (held.robbed === undefined ? say() : robbedOf(held.robbed)), notReturned);
  };
  then.call(
    resultOf(held, callback),
    (result: Awaited<T>) => {
      // In a process that has just woken up a callback may be done before anybody says that its lock was lost meanwhile.
      held.lookAtClock();
      end(() => resolve(result), reject);
    },
    (error: unknown) => {
      // What the callback throws is what counts.
      const say = (): void => reject(error);
      end(say, say);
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
