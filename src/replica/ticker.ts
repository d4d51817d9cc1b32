/**
 * How long a node waits between ticks. Most of an idle node's CPU time goes into waking up for ticks at which nothing is
 * due, so it ticks only twice per heartbeat.
 * @module
 */
import type { CoreOptions } from "../protocol/options.ts";
import type { CoreEvent, Effect } from "../rsm/events.ts";

/** In `heartbeatMs`. A little over a half, because timers can fire early, and every second tick must find a heartbeat due. */
const IDLE_TICK = 0.52;

/** In `heartbeatMs`. One heartbeat can be half an interval late when the pace changes, which a lower `suspectMs` cannot spare. */
const MIN_SUSPECT = 4;

/** The messages that flow in a cluster in which nothing happens. */
const ROUTINE: ReadonlySet<string> = new Set([
  "heartbeat",
  "alive",
  "results",
  "confirm",
  "confirmed",
  "keepAlive",
  "ping",
]);

export class TickPace {
  readonly #options: Pick<CoreOptions, "heartbeatMs" | "suspectMs">;
  #busyAt: number | undefined;

  constructor(options: Pick<CoreOptions, "heartbeatMs" | "suspectMs">) {
    this.#options = options;
  }

  stepped(event: CoreEvent, effects: readonly Effect[], now: number): void {
    if (this.#busyAt === undefined || !isRoutine(event) || effects.some(isNews)) this.#busyAt = now;
  }

  /** The time until the next tick if the node is idle, and `undefined` if it must tick at its normal pace. */
  idleTickMs(now: number): number | undefined {
    const { heartbeatMs, suspectMs } = this.#options;
    const isIdle = now - (this.#busyAt ?? now) > suspectMs && suspectMs >= MIN_SUSPECT * heartbeatMs;
    return isIdle ? IDLE_TICK * heartbeatMs : undefined;
  }
}

function isRoutine(event: CoreEvent): boolean {
  if (event.type === "message" || event.type === "client") return ROUTINE.has(event.message.type);
  return event.type === "tick" || event.type === "turn";
}

/** A tick that suspects a node, starts a view change or appends an entry ends the idle period. */
function isNews(effect: Effect): boolean {
  return (
    effect.type === "write" ||
    effect.type === "happened" ||
    (effect.type === "send" && !ROUTINE.has(effect.message.type))
  );
}
