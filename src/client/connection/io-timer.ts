/**
 * A timer for what should come over a connection: a process that stood still has not read yet what came meanwhile.
 * @module
 */
import type { Environment, Timer } from "../../protocol/environment.ts";

/** A timer that is so late says that the process stood still, and is given as long to read. */
const LATE_MS = 50;

export function ioTimer(environment: Environment, ms: number, callback: () => void): Timer {
  const due = environment.now() + ms;
  let timer = environment.setTimer(ms, () => {
    if (environment.now() - due > LATE_MS) timer = environment.setTimer(LATE_MS, callback);
    else callback();
  });
  return { cancel: () => timer.cancel() };
}
