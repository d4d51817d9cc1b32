/**
 * Provides the real `Environment`: the clocks, timers and randomness that nodes and clients use outside the simulator.
 * @module
 */

import type { Environment } from "../protocol/environment.ts";
import { printable } from "../util/printable.ts";
import { systemClock } from "./clock.ts";
import { afterIteration } from "./iteration.ts";

/** True if Sinon has faked `nextTick`, as it does by default. Node's sockets then never report that they closed. */
export function hidesClosedSockets(): boolean {
  return Object(globalThis.process?.nextTick).clock !== undefined;
}

/**
 * The clocks, timers and randomness of this process. Fake timers do not affect it.
 *
 * @example
 * ```ts
 * const timer = systemEnvironment.setTimer(100, () => console.log("later"));
 * timer.cancel();
 * ```
 */
export const systemEnvironment: Environment = { ...systemClock, afterIteration, hidesClosedSockets };

/** Prints a problem to the console. Used when the application has set no handler for it. */
export function warn(text: string): void {
  console.error(`viewstamp: ${printable(text)}`);
}
