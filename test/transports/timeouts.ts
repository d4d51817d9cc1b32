// The WebSocket transport with timeouts that pass only when a test says so.
import { type WebSocketOptions, webSocket as withUsualTimeouts } from "../../transports/websocket.ts";
import { afterwards } from "./recorder.ts";

export const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

export function webSocket(options: WebSocketOptions = {}) {
  const timeouts = { dialTimeoutMs: DAY_MS, closeTimeoutMs: DAY_MS, probeMs: DAY_MS, idleTimeoutMs: DAY_MS };
  return withUsualTimeouts({ ...timeouts, ...options });
}

/**
 * Puts timers of half an hour to an hour on a clock of their own, until the next `cleanUp`. Returns the function that
 * advances it. Sockets and all other timers stay real.
 */
export function holdLongTimers(): (ms: number) => void {
  const real = { setTimeout, clearTimeout };
  const held = new Map<ReturnType<typeof setTimeout>, { readonly at: number; readonly run: () => void }>();
  let now = 0;
  Object.assign(globalThis, {
    setTimeout(callback: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) {
      const timer = real.setTimeout.call(globalThis, callback, ms, ...args);
      if (ms >= HOUR_MS / 2 && ms <= HOUR_MS) held.set(timer, { at: now + ms, run: () => callback(...args) });
      return timer;
    },
    clearTimeout(timer: ReturnType<typeof setTimeout>) {
      held.delete(timer);
      real.clearTimeout.call(globalThis, timer);
    },
  });
  afterwards(() => void Object.assign(globalThis, real));
  return (ms) => {
    now += ms;
    for (const [timer, { at, run }] of held) {
      if (at > now) continue;
      clearTimeout(timer);
      run();
    }
  };
}
