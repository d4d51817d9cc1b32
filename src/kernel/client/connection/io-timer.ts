/**
 * Provides a timeout for incoming data that is not fooled by a pause of this process. After a pause, the data may have
 * arrived without being read yet. So a timer that fires late first gives the process a moment to read its sockets.
 * @module
 */
import type { Environment, Timer } from "../../protocol/environment.ts";

/** A timer that fires this late indicates a pause. The process then gets the same time to read its sockets. */
const LATE_MS = 50;

export function ioTimer(environment: Environment, ms: number, callback: () => void): Timer {
  const due = environment.now() + ms;
  let timer = environment.setTimer(ms, () => {
    if (environment.now() - due > LATE_MS) timer = environment.setTimer(LATE_MS, callback);
    else callback();
  });
  return { cancel: () => timer.cancel() };
}
