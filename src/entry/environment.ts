/**
 * The real environment, from web-standard globals.
 * @module
 */
import type { Environment, Timer } from "../protocol/environment.ts";

type TimeGlobal = "setTimeout" | "clearTimeout" | "setImmediate" | "performance" | "Date";

/**
 * A cluster runs on real time, whatever a test does to the clock of its own process. The globals are read once, which
 * ignores fake timers that are installed later. If the fake timers of Jest, Vitest or Sinon are installed already, their
 * `clock` holds the originals.
 */
function real<Name extends TimeGlobal>(name: Name): (typeof globalThis)[Name] {
  const current = globalThis[name];
  const fakes = (current as { readonly clock?: Readonly<Record<string, unknown>> } | undefined)?.clock;
  return (fakes?.[`_${name}`] as typeof current | undefined) ?? current;
}

const startTimer = real("setTimeout");
const stopTimer = real("clearTimeout");
const immediate = real("setImmediate");
const monotonicClock = real("performance");
const wallClock = real("Date");

type Scheduler = (callback: () => void) => unknown;

/** Chosen at first use, so that importing creates nothing. */
let scheduler: Scheduler | undefined;

/**
 * `setImmediate` runs after the I/O that is ready, so requests that arrive together are handled as one batch. Microtasks
 * would handle them one by one, and a timer adds 1 to 2 ms. A message channel does nearly as well as `setImmediate`.
 */
function chooseScheduler(): Scheduler {
  // A function of another name is a replacement, such as the mock of `node:test`, and may never call back.
  if (typeof immediate === "function" && immediate.name === "setImmediate") return immediate;
  // workerd does not let requests share a channel, and the edge runtime of Next.js has a constructor that only throws.
  const isEdge = globalThis.navigator?.userAgent === "Cloudflare-Workers" || "EdgeRuntime" in globalThis;
  if (typeof MessageChannel === "function" && !isEdge) return overChannel();
  return (callback) => startTimer(callback, 0);
}

/** On Node, Bun and Deno, timers and ports keep the process alive unless they are unreferenced. */
interface Referenced {
  ref?(): void;
  unref?(): void;
}

/** One message per callback, so that the promises of one callback settle before the next runs, as with `setImmediate`. */
function overChannel(): Scheduler {
  const { port1, port2 } = new MessageChannel();
  const receiver = port1 as Referenced;
  const waiting: (() => void)[] = [];
  port1.onmessage = () => {
    const callback = waiting.shift();
    if (waiting.length === 0) receiver.unref?.();
    callback?.();
  };
  return (callback) => {
    if (waiting.push(callback) === 1) receiver.ref?.();
    port2.postMessage(undefined);
  };
}

function endOfTurn(callback: () => void): void {
  scheduler ??= chooseScheduler();
  scheduler(callback);
}

function setTimer(ms: number, callback: () => void, background = false): Timer {
  const timer = startTimer(callback, ms);
  if (background && typeof timer === "object") (timer as Referenced).unref?.();
  return { cancel: () => stopTimer(timer) };
}

function randomId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(8));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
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
export const systemEnvironment: Environment = {
  now: () => monotonicClock.now(),
  wallNow: () => wallClock.now(),
  setTimer,
  endOfTurn,
  random: () => Math.random(),
  randomId,
};
