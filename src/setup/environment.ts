/**
 * The real environment, from web-standard globals.
 * @module
 */

import type { Environment } from "../protocol/environment.ts";
import { printable } from "../util/printable.ts";
import { real, systemClock } from "./clock.ts";

const immediate = real("setImmediate");

type Scheduler = (callback: () => void) => unknown;

/** Chosen at first use, so that importing creates nothing. */
let scheduler: Scheduler | undefined;

/**
 * `setImmediate` runs after the I/O that is ready, so requests that arrive together are handled as one batch.
 * Microtasks would handle them one by one, and a timer adds 1 to 2 ms. A message channel does nearly as well as
 * `setImmediate`.
 */
function chooseScheduler(): Scheduler {
  // If the function has another name, it is a replacement such as the mock of `node:test`, and may never call back.
  if (typeof immediate === "function" && immediate.name === "setImmediate") return immediate;
  // workerd does not let requests share a channel, and the edge runtime of Next.js has a constructor that only throws.
  const isEdge = globalThis.navigator?.userAgent === "Cloudflare-Workers" || "EdgeRuntime" in globalThis;
  if (typeof MessageChannel === "function" && !isEdge) return overChannel();
  return (callback) => systemClock.setTimer(0, callback);
}

/**
 * One message per callback, so that the promises of one callback settle before the next runs, as with `setImmediate`.
 * An idle channel is closed, because on Deno an open port keeps the process alive even after `unref`.
 */
function overChannel(): Scheduler {
  const waiting: (() => void)[] = [];
  let channel: InstanceType<typeof MessageChannel> | undefined;
  const runNext = (): void => {
    try {
      waiting.shift()?.();
    } finally {
      if (waiting.length === 0) {
        channel?.port1.close();
        channel = undefined;
      }
    }
  };
  return (callback) => {
    if (channel === undefined) {
      channel = new MessageChannel();
      channel.port1.onmessage = runNext;
    }
    waiting.push(callback);
    channel.port2.postMessage(undefined);
  };
}

function afterIteration(callback: () => void): void {
  scheduler ??= chooseScheduler();
  scheduler(callback);
}

/** Node's sockets report their close through `nextTick`, which Sinon fakes by default, and marks with its `clock`. */
function hidesClosedSockets(): boolean {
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
