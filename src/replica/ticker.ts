/**
 * Decides when the core ticks. Most of an idle node's CPU time goes into waking up, so an idle primary ticks once per
 * heartbeat, and an idle backup ticks when a heartbeat has woken it anyway.
 * @module
 */
import type { Environment, Timer } from "../protocol/environment.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { CoreEvent, Effect } from "../rsm/events.ts";

/**
 * An idle node's tick interval, in heartbeats. It is a little over one, because timers can fire early and each tick
 * must find a heartbeat due.
 */
const IDLE_TICK = 1.03;

/** An idle backup returns to the normal pace after this many heartbeat intervals without a heartbeat. */
const OVERDUE = 1.5;

/**
 * A node idles only if `suspectMs` spans this many heartbeats, because a heartbeat can be an interval late when the
 * pace changes.
 */
const MIN_SUSPECT = 4;

/** The messages that flow in a cluster in which nothing happens. */
const ROUTINE: ReadonlySet<string> = new Set([
  "heartbeat",
  "alive",
  "results",
  "askClock",
  "clock",
  "confirm",
  "confirmed",
  "keepAlive",
  "ping",
]);

export interface TickerOptions {
  readonly environment: Environment;
  readonly options: Pick<CoreOptions, "heartbeatMs" | "suspectMs">;
  /** The normal interval. */
  readonly tickMs: number;
  /** Whether a machine waits for a deadline, which must be met as closely on an idle node as on a busy one. */
  readonly hasDeadline: () => boolean;
  readonly tick: () => void;
  /** A timer has fired this much later than planned. */
  readonly late: (ms: number) => void;
}

export class Ticker {
  readonly #options: TickerOptions;
  #timer: Timer | undefined;
  #dueAt = 0;
  #busyAt = 0;
  #pace: "stopped" | "normal" | "idle" | "heartbeats" = "stopped";

  constructor(options: TickerOptions) {
    this.#options = options;
  }

  start(): void {
    this.#busyAt = this.#options.environment.now();
    this.#plan("normal", this.#busyAt);
    this.#options.tick();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#pace = "stopped";
  }

  stepped(event: CoreEvent, effects: readonly Effect[], now: number): void {
    if (this.#pace === "stopped") return;
    if (!isRoutine(event) || effects.some(isActivity)) {
      this.#busyAt = now;
      if (this.#pace !== "normal") this.#plan("normal", now);
    } else if (this.#pace !== "normal" && event.type === "message" && event.message.type === "heartbeat") {
      this.#plan(this.#isIdle(now) ? "heartbeats" : "normal", now);
      this.#options.tick();
    }
  }

  readonly #fired = (): void => {
    const now = this.#options.environment.now();
    this.#options.late(Math.max(0, now - this.#dueAt));
    if (this.#pace === "heartbeats") this.#busyAt = now;
    this.#plan(this.#isIdle(now) ? "idle" : "normal", now);
    this.#options.tick();
  };

  #isIdle(now: number): boolean {
    const { heartbeatMs, suspectMs } = this.#options.options;
    return now - this.#busyAt > suspectMs && suspectMs >= MIN_SUSPECT * heartbeatMs && !this.#options.hasDeadline();
  }

  #plan(pace: "normal" | "idle" | "heartbeats", now: number): void {
    const { environment, options, tickMs } = this.#options;
    const idleMs = (pace === "idle" ? IDLE_TICK : OVERDUE) * options.heartbeatMs;
    const waitMs = pace === "normal" ? tickMs : Math.max(tickMs, idleMs);
    this.#pace = pace;
    this.#dueAt = now + waitMs;
    this.#timer?.cancel();
    this.#timer = environment.setTimer(waitMs, this.#fired);
  }
}

function isRoutine(event: CoreEvent): boolean {
  if (event.type === "message" || event.type === "client") return ROUTINE.has(event.message.type);
  return event.type === "tick" || event.type === "turn";
}

/** A tick that suspects a node, starts a view change or appends an entry ends the idle period. */
function isActivity(effect: Effect): boolean {
  return (
    effect.type === "write" ||
    effect.type === "happened" ||
    (effect.type === "send" && !ROUTINE.has(effect.message.type))
  );
}
