/**
 * Provides the real clocks, timers and randomness. It uses only web-standard globals, so it also works in browsers and
 * edge runtimes.
 * @module
 */
import type { Environment, Timer } from "../protocol/environment.ts";
import { MAX_TIMEOUT_MS } from "../protocol/option-checks.ts";
import { real } from "./real.ts";

const startTimer = real("setTimeout");
const stopTimer = real("clearTimeout");
const monotonicClock = real("performance");
const wallClock = real("Date");

/** On Node, Bun and Deno, timers and ports keep the process alive unless they are unreferenced. */
interface Referenced {
  ref?(): void;
  unref?(): void;
}

/**
 * Clamps the delay, because a deadline may have passed or lie far ahead. For a delay that is out of range, runtimes
 * print a warning and wait one millisecond.
 */
function setTimer(ms: number, callback: () => void, background = false): Timer {
  const timer = startTimer(callback, ms > 0 ? Math.min(ms, MAX_TIMEOUT_MS) : 0);
  if (background && typeof timer === "object") (timer as Referenced).unref?.();
  return { cancel: () => stopTimer(timer) };
}

function randomId(): string {
  return crypto.getRandomValues(new Uint8Array(8)).toHex();
}

/** The `Environment` without `afterIteration`, which the edge client does not need. */
export const systemClock: Omit<Environment, "afterIteration"> = {
  now: () => monotonicClock.now(),
  wallNow: () => wallClock.now(),
  setTimer,
  random: () => Math.random(),
  randomId,
};

export function wait(ms: number): Promise<void> {
  return new Promise((resolve) => systemClock.setTimer(ms, resolve));
}
