/**
 * Lets work that writes files clean up after Ctrl-C.
 * @module
 */
import { endSignals, onSignals, signalCode } from "./signals.ts";

/** A signal has asked the process to exit. */
export class Interrupted extends Error {
  override readonly name: string = "Interrupted";
  /** The exit code that a shell reports for the signal. */
  readonly code: number;

  constructor(signal: NodeJS.Signals) {
    super(`interrupted by ${signal}; the unfinished files were removed`);
    this.code = signalCode(signal);
  }
}

/** Calls back on the first signal; the second exits at once. Returns a function that stops listening. */
export function onInterruption(
  callback: (signal: NodeJS.Signals) => void,
  signals: readonly NodeJS.Signals[] = endSignals,
): () => void {
  let isInterrupted = false;
  return onSignals(signals, (signal) => {
    if (isInterrupted) process.exit(signalCode(signal));
    isInterrupted = true;
    callback(signal);
  });
}

/**
 * The first signal aborts `work` with an `Interrupted` error, unless the work is already complete. The second signal
 * exits at once.
 */
export async function interruptible<T>(work: (interrupted: AbortSignal) => Promise<T>): Promise<T> {
  const interruption = new AbortController();
  const stopWatching = onInterruption((signal) => interruption.abort(new Interrupted(signal)));
  try {
    return await work(interruption.signal);
  } finally {
    stopWatching();
  }
}
