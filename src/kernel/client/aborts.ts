/**
 * Provides helpers for waits that an `AbortSignal` can end. Many calls may share one signal, and Node warns of a leak
 * beyond ten listeners. So this module adds one listener to each signal, and has its own list of callbacks.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";

interface Subscribers {
  readonly callbacks: Set<() => void>;
  readonly listener: () => void;
}

const subscribersOf: WeakMap<AbortSignal, Subscribers> = new WeakMap();

/** Calls `callback` once when the signal aborts, and never if the signal has aborted already. */
export function onAbort(signal: AbortSignal, callback: () => void): void {
  (subscribersOf.get(signal) ?? subscribe(signal)).callbacks.add(callback);
}

/** Undoes `onAbort`. The signal's listener is removed with the last callback. */
export function offAbort(signal: AbortSignal, callback: () => void): void {
  const entry = subscribersOf.get(signal);
  if (entry === undefined || !entry.callbacks.delete(callback) || entry.callbacks.size > 0) return;
  subscribersOf.delete(signal);
  signal.removeEventListener("abort", entry.listener);
}

function subscribe(signal: AbortSignal): Subscribers {
  const callbacks = new Set<() => void>();
  const listener = (): void => {
    // Any code can dispatch an "abort" event without aborting the signal.
    if (!signal.aborted) return;
    subscribersOf.delete(signal);
    signal.removeEventListener("abort", listener);
    for (const callback of [...callbacks]) if (callbacks.delete(callback)) callback();
  };
  const entry = { callbacks, listener };
  subscribersOf.set(signal, entry);
  signal.addEventListener("abort", listener);
  return entry;
}

/** Resolves after `ms` milliseconds, or as soon as the signal aborts. Never rejects. */
export function sleep(environment: Pick<Environment, "setTimer">, ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted === true) return resolve();
    const end = (): void => {
      timer.cancel();
      if (signal !== undefined) offAbort(signal, end);
      resolve();
    };
    const timer = environment.setTimer(ms, end);
    if (signal !== undefined) onAbort(signal, end);
  });
}

/** Settles as the promise does, or rejects with the signal's reason if the signal aborts first. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return promise;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    if (signal.aborted) abort();
    else onAbort(signal, abort);
    promise.then(resolve, reject).finally(() => offAbort(signal, abort));
  });
}

/** A signal that aborts with its source signals, until `release` detaches it from them. */
export interface LinkedSignal {
  readonly signal: AbortSignal;
  readonly abort: () => void;
  readonly release: () => void;
}

/**
 * Returns a signal that aborts when any of `signals` does. Unlike `AbortSignal.any`, this accepts signals of another
 * realm or a polyfill, and `release` detaches the result at once from long-lived source signals.
 */
export function firstOf(signals: readonly (AbortSignal | undefined)[]): LinkedSignal {
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  const given = signals.filter((one) => one !== undefined);
  for (const one of given) onAbort(one, abort);
  if (given.some(({ aborted }) => aborted)) abort();
  const release = (): void => {
    for (const one of given) offAbort(one, abort);
  };
  return { signal: controller.signal, abort, release };
}
