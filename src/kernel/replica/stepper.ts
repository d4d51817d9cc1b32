/**
 * Drives a node's replication logic (the *core*), which does no I/O itself. It feeds events to the core one by one, and
 * performs the effects that each returns. At the end of each event-loop iteration it sends the event `iterationEnd`,
 * and then flushes that iteration's writes and messages as one batch.
 * @module
 */
import type { Environment, Timer } from "../protocol/environment.ts";
import type { CoreEvent, Effect } from "../rsm/events.ts";
import type { CoreLike } from "./contract.ts";
import type { HandlerWatch } from "./handler-watch.ts";

export interface StepperOptions {
  readonly core: CoreLike;
  readonly environment: Environment;
  /** Long work, such as a replay, may run for about this long in one event-loop iteration. */
  readonly sliceMs: number;
  readonly handlers: HandlerWatch;
  /** Called after each step, before its effects are performed. */
  readonly stepped: (event: CoreEvent, effects: readonly Effect[], now: number) => void;
  /** `steppedAt` is the time at which the step that returned the effect began. */
  readonly perform: (effect: Effect, steppedAt: number) => void;
  /** Whether this command may wait up to `WAIT_MS` to share a commit with others. */
  readonly canWait: (command: Uint8Array) => boolean;
  /** Sends the messages and starts the write of this event-loop iteration. */
  readonly flush: () => void;
  /** Called if the core or the driver throws, which means that an invariant is broken. */
  readonly failed: (error: unknown) => void;
}

const ITERATION_END: CoreEvent = { type: "iterationEnd" };
const CONTINUE: CoreEvent = { type: "continue" };

/** The shortest timer delay that every runtime supports. */
const WAIT_MS = 1;

export class Stepper {
  readonly #options: StepperOptions;
  /** Events that effects have caused. They are queued, so that the core is never re-entered. */
  #queue: CoreEvent[] = [];
  #stepping = false;
  #isFlushScheduled = false;
  /** Delays the flush by `WAIT_MS`. Set while the batch has only commands for which `canWait` is true. */
  #wait: Timer | undefined;
  /** Set after slow handlers. Until it fires, no handlers run, so that the node can serve peers and sessions. */
  #rest: Timer | undefined;
  /** The time of the first step in this event-loop iteration. */
  #iterationBegan: number | undefined;
  /** The core needs a `continue` event in the next event-loop iteration. */
  #continuesLater = false;
  #over = false;

  constructor(options: StepperOptions) {
    this.#options = options;
  }

  accept(event: CoreEvent): void {
    if (this.#over) return;
    if (this.#stepping) this.#queue.push(event);
    else if (this.#drain(event) && !this.#isFlushScheduled) {
      if (this.#canWait(event)) this.#planLater();
      else this.plan();
    }
  }

  #canWait(event: CoreEvent): boolean {
    if (event.type !== "client" || event.message.type !== "request" || this.#continuesLater || this.#over) return false;
    return this.#options.canWait(event.message.body);
  }

  /** Delays the flush. Any event that cannot wait ends the delay, and its batch includes the delayed commands. */
  #planLater(): void {
    this.#iterationBegan = undefined;
    this.#wait ??= this.#options.environment.setTimer(WAIT_MS, () => this.plan());
  }

  #stopWaiting(): void {
    this.#wait?.cancel();
    this.#wait = undefined;
  }

  /** Schedules the flush at the end of this event-loop iteration. */
  plan(): void {
    if (this.#isFlushScheduled || this.#over) return;
    this.#isFlushScheduled = true;
    this.#stopWaiting();
    this.#options.environment.afterIteration(this.#endIteration);
  }

  /**
   * Schedules `continue`: in this event-loop iteration if its slice has time left, otherwise in the next, after pending
   * I/O.
   */
  scheduleContinue(mayBeInThisIteration: boolean): void {
    const { environment, sliceMs, handlers } = this.#options;
    const now = environment.now();
    const hasTime = now - (this.#iterationBegan ?? now) < sliceMs && !handlers.isUsedUp;
    if (mayBeInThisIteration && hasTime) this.accept(CONTINUE);
    else this.#continuesLater = true;
  }

  /** Stops stepping and performing effects, including the remaining effects of the current step. */
  end(): void {
    this.#over = true;
    this.#rest?.cancel();
    this.#stopWaiting();
    this.#queue = [];
  }

  readonly #endIteration = (): void => {
    if (this.#over) return;
    if (this.#options.core.awaitsIterationEnd) this.#drain(ITERATION_END);
    // The effects of `iterationEnd` join this batch. Events that the flush causes get a batch of their own.
    this.#isFlushScheduled = false;
    if (this.#over) return;
    try {
      this.#options.flush();
    } catch (error) {
      this.#options.failed(error);
    }
    this.#iterationBegan = undefined;
    const { handlers, environment } = this.#options;
    if (handlers.isUsedUp) this.#rest ??= environment.setTimer(handlers.restMs, this.#resume);
    else this.#resume();
  };

  readonly #resume = (): void => {
    this.#rest = undefined;
    this.#options.handlers.spentMs = 0;
    if (!this.#continuesLater) return;
    this.#continuesLater = false;
    this.#options.environment.afterIteration(() => this.accept(CONTINUE));
  };

  /** Steps `first` and the events that it causes. Returns whether a flush is needed. */
  #drain(first: CoreEvent): boolean {
    let waits = false;
    this.#stepping = true;
    try {
      for (let event: CoreEvent | undefined = first; event !== undefined; event = this.#queue.shift()) {
        if (this.#step(event) > 0) waits = true;
      }
      waits ||= this.#isFlushScheduled || (first.type !== "tick" && this.#options.core.awaitsIterationEnd);
      if (!waits) this.#iterationBegan = undefined;
    } catch (error) {
      this.#options.failed(error);
      this.#queue = [];
    }
    this.#stepping = false;
    return waits;
  }

  /** Returns the number of effects. */
  #step(event: CoreEvent): number {
    const { core, environment, perform, stepped } = this.#options;
    const now = environment.now();
    this.#iterationBegan ??= now;
    const effects = core.step(event, now);
    stepped(event, effects, now);
    for (const effect of effects) {
      if (this.#over) break;
      perform(effect, now);
    }
    return effects.length;
  }
}
