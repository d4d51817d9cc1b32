/**
 * Exports the real timers and clocks for the file storage. A node may share its thread with a test that has replaced
 * the globals with fake timers.
 * @module
 */
import * as timers from "node:timers";
import { real } from "../../time/real.ts";

export const setTimeout: typeof timers.setTimeout = real("setTimeout", timers.setTimeout);
export const setInterval: typeof timers.setInterval = real("setInterval", timers.setInterval);
export const clearInterval: typeof timers.clearInterval = real("clearInterval", timers.clearInterval);
export const queueMicrotask: (callback: () => void) => void = real("queueMicrotask");
export const monotonicClock: { now(): number } = real("performance");
export const wallClock: { now(): number } = real("Date");
