/**
 * Schedules a callback for the end of the current event-loop iteration, on any runtime, and even if a test has
 * installed fake timers. Nodes and clients use it to batch their messages and writes.
 * @module
 */
import { real } from "./real.ts";

const immediate = real("setImmediate");
const startTimer = real("setTimeout");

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
  return (callback) => startTimer(callback, 0);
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

export function afterIteration(callback: () => void): void {
  scheduler ??= chooseScheduler();
  scheduler(callback);
}

/** Await this in a call that does no I/O. Otherwise a loop that polls that call would starve the event loop. */
export function nextIteration(): Promise<void> {
  return new Promise(afterIteration);
}
