/**
 * Runs callback-style calls from a generator, so that each step is a line and a failure is a `throw`. The storage
 * avoids promises so that the simulator decides when each step completes.
 *
 * ```ts
 * const file = yield* call<DiskFile>((done) => disk.open(name, done)); // a call with a result
 * yield (done) => file.sync(done); // a call without one
 * const head = yield* readFileHead(disk, name, "log"); // other steps, which do nothing without `yield*`
 * ```
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { Callback } from "./disk.ts";
import { isBug } from "./errors.ts";

/** Starts an operation, which reports to `done`. */
export type Call<T = unknown> = (done: (error: Error | undefined, value?: T) => void) => void;

export type Steps<T = void> = Generator<Call, T, unknown>;

interface Outcome {
  readonly error: Error | undefined;
  readonly value: unknown;
}

/** Runs the generator, and passes its result or exception to `done`. An exception from `done` is not caught. */
export function run<T>(steps: Steps<T>, done: Callback<T>): void {
  const resume = (outcome: Outcome | undefined): void => {
    // Calls that complete at once are continued by this loop, so the stack does not grow.
    while (outcome !== undefined) {
      let next: IteratorResult<Call, T>;
      try {
        next = outcome.error === undefined ? steps.next(outcome.value) : steps.throw(outcome.error);
      } catch (error) {
        return done(asFailure(error), undefined);
      }
      if (next.done === true) return done(undefined, next.value);
      outcome = begin(next.value, resume);
    }
  };
  resume({ error: undefined, value: undefined });
}

/** Returns the outcome if the call completes at once, and otherwise passes it to `later`. Repeats are ignored. */
function begin(operation: Call, later: (outcome: Outcome) => void): Outcome | undefined {
  let outcome: Outcome | undefined;
  let hasReturned = false;
  const end = (error: Error | undefined, value?: unknown): void => {
    if (outcome !== undefined) return;
    outcome = { error, value };
    if (hasReturned) later(outcome);
  };
  try {
    operation(end);
  } catch (error) {
    end(asFailure(error));
  }
  hasReturned = true;
  return outcome;
}

/** A thrown `undefined` must not be mistaken for success. */
function asFailure(thrown: unknown): Error {
  return (thrown ?? new Error(String(thrown))) as Error;
}

export function* call<T>(operation: Call<T>): Steps<T> {
  return (yield operation) as T;
}

/** Runs `steps`. An error of class `kind` is returned instead of thrown. */
export function* catching<T, E>(kind: new (message: string) => E, steps: Steps<T>): Steps<T | E> {
  try {
    return yield* steps;
  } catch (error) {
    if (error instanceof kind) return error;
    throw error;
  }
}

/** Returns `undefined` after corruption or an I/O error. A bug is still thrown. */
export function* ignoringFailure<T>(steps: Steps<T>): Steps<T | undefined> {
  try {
    return yield* steps;
  } catch (error) {
    if (isBug(error)) throw error;
    return undefined;
  }
}

/** Closes the files and ignores errors, so that cleaning up cannot hide an earlier error. */
export function* closeQuietly(...files: readonly ({ close(done: Done): void } | undefined)[]): Steps {
  for (const file of files) if (file !== undefined) yield (done) => file.close(() => done(undefined));
}

/** Like `run`, but returns a promise. Only for code that the simulator never runs. */
export function runAsync<T>(steps: Steps<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    run(steps, (error, value) => (error === undefined ? resolve(value as T) : reject(error)));
  });
}

export function callAsync<T = void>(operation: Call<T>): Promise<T> {
  return runAsync(call(operation));
}

/** Makes a few calls in order, and stops at the first error. Cheaper than a generator, for the log's hot path. */
export function inSequence(calls: readonly Call[], done: Done): void {
  const from = (index: number): void => {
    const next = calls[index];
    if (next === undefined) done(undefined);
    else next((error) => (error === undefined ? from(index + 1) : done(error)));
  };
  from(0);
}

/** Runs `work`, and returns what it throws. `work` must not invoke callbacks, or their errors are caught too. */
export function catchError(work: () => void): Error | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    return error instanceof Error ? error : new Error(String(error));
  }
}
