/**
 * The signals that this process can catch, and listening for them.
 * @module
 */
import { constants } from "node:os";

/** The signals that ask a process to exit, or report that its terminal is gone. */
export const endSignals: readonly NodeJS.Signals[] =
  process.platform === "win32"
    ? ["SIGTERM", "SIGINT", "SIGBREAK", "SIGHUP"]
    : ["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP"];

/**
 * SIGKILL and SIGSTOP cannot be caught. A handler for a hardware fault would make a real fault loop for ever. SIGCHLD
 * and SIGPIPE are about this process's own children and sockets. The rest are aliases.
 */
const NOT_CAUGHT = /^SIG(KILL|STOP|SEGV|BUS|FPE|ILL|CHLD|PIPE|IOT|POLL|UNUSED)$/;

export const catchableSignals: readonly NodeJS.Signals[] = (Object.keys(constants.signals) as NodeJS.Signals[]).filter(
  // Bun's garbage collector suspends threads with SIGPWR.
  (name) => !NOT_CAUGHT.test(name) && !(name === "SIGPWR" && process.versions["bun"] !== undefined),
);

/** Calls back for each of these signals that the runtime supports. Returns a function that stops listening. */
export function onSignals(names: readonly NodeJS.Signals[], callback: (signal: NodeJS.Signals) => void): () => void {
  const stops = names.flatMap((name) => {
    const listener = (): void => callback(name);
    try {
      process.on(name, listener);
      return [() => process.off(name, listener)];
    } catch {
      return [];
    }
  });
  return () => {
    for (const stop of stops) stop();
  };
}

export function onEndSignal(callback: (signal: NodeJS.Signals) => void): () => void {
  return onSignals(endSignals, callback);
}

/** The exit code that a shell reports for a process that a signal ended. */
export function signalCode(name: NodeJS.Signals | null): number {
  return 128 + (name === null ? 0 : (constants.signals[name] ?? 0));
}
