/**
 * Sequences callbacks. The storage avoids promises so that the simulator decides when each step completes.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { Callback } from "./disk.ts";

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
