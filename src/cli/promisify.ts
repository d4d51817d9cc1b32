/**
 * Adapts the storage layer's callbacks to promises.
 * @module
 */
import type { Done } from "../protocol/storage.ts";
import type { Callback } from "../storage/disk.ts";

/** For an operation without a result. */
export function done(run: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => run((error) => (error === undefined ? resolve() : reject(error))));
}

/** For an operation with a result. */
export function got<T>(run: (got: Callback<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    run((error, value) => (error === undefined ? resolve(value as T) : reject(error)));
  });
}
