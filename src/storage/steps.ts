/**
 * Runs callback-style calls from a generator, so that each step is a line and a failure is a `throw`. The storage avoids
 * promises so that the simulator decides when each step completes.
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

/** Starts an operation, which reports to `done`. */
export type Call<T = unknown> = (done: (error: Error | undefined, value?: T) => void) => void;

export type Steps<T = void> = Generator<Call, T, unknown>;

interface Outcome {
  readonly error: Error | undefined;
  readonly value: unknown;
}

/** Resumes the steps from within each callback. What they throw goes to `done`; what `done` throws is not caught. */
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

/** Returns the outcome if the call completes at once, and otherwise passes it to `later`. Only the first one counts. */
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

/** A thrown `undefined` must not pass for success. */
function asFailure(thrown: unknown): Error {
  return (thrown ?? new Error(String(thrown))) as Error;
}

export function* call<T>(operation: Call<T>): Steps<T> {
  return (yield operation) as T;
}

export type Step = (next: Done) => void;

/** Runs the steps in order, and stops at the first error. */
export function inSequence(steps: readonly Step[], done: Done): void {
  const run = (index: number): void => {
    const step = steps[index];
    if (step === undefined) done(undefined);
    else step((error) => (error === undefined ? run(index + 1) : done(error)));
  };
  run(0);
}

/** Returns a callback that passes a value to `use`, or an error to `done`. */
export function then<T>(done: Done, use: (value: T) => void): Callback<T> {
  return (error, value) => {
    if (error === undefined) use(value as T);
    else done(error);
  };
}

/** Returns what `run` throws. `run` must not call any callback, whose errors would be caught too. */
export function errorOf(run: () => void): Error | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    return error instanceof Error ? error : new Error(String(error));
  }
}
