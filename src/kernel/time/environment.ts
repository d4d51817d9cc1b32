/**
 * Provides the real `Environment`: the clocks, timers and randomness that nodes and clients use outside the simulator.
 * @module
 */

import type { Environment } from "../protocol/environment.ts";
import { printable } from "../util/printable.ts";
import { systemClock } from "./clock.ts";
import { afterIteration } from "./iteration.ts";

/** Node's sockets report their close through `nextTick`, which Sinon fakes by default, and marks with its `clock`. */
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

/** Reports on the console what the application has given no handler for. */
export function warn(text: string): void {
  console.error(`viewstamp: ${printable(text)}`);
}
