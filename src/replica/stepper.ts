/**
 * Turns: events are stepped one by one as they arrive, their effects performed in order; when everything that arrived
 * in this turn has been handled, the core is told so, and what it wrote and said leaves in one batch.
 * @module
 */
import type { Environment, Timer } from "../protocol/environment.ts";
import type { CoreEvent, Effect } from "../rsm/events.ts";
import type { CoreLike } from "./contract.ts";

export interface StepperOptions {
  readonly core: CoreLike;
  readonly environment: Environment;
  /** A turn in which the core has more to do than it likes to do at once goes on for about this long. */
  readonly sliceMs: number;
  /** Sees each step before its effects are performed. */
  readonly stepped: (event: CoreEvent, effects: readonly Effect[], now: number) => void;
  /** `steppedAt`: when the step that gave the effect began. */
  readonly perform: (effect: Effect, steppedAt: number) => void;
  /** Whether this command may wait up to `WAIT_MS` to share a commit with others. */
  readonly canWait: (command: Uint8Array) => boolean;
  /** The batch of the turn leaves. */
  readonly flush: () => void;
  /** The core or the hands threw: a broken invariant. */
  readonly failed: (error: unknown) => void;
}

const TURN: CoreEvent = { type: "turn" };
const CONTINUE: CoreEvent = { type: "continue" };

/** The shortest timer that every runtime has. */
const WAIT_MS = 1;

export class Stepper {
  readonly #options: StepperOptions;
  /** What effects give rise to waits its turn: the core is never entered from inside itself. */
  #queue: CoreEvent[] = [];
  #stepping = false;
  #turnPlanned = false;
  /** Runs while the batch has only commands that can wait. */
  #wait: Timer | undefined;
  /** Of the first step of this turn. */
  #turnBegan: number | undefined;
  /** The core goes on in the next turn. */
  #goesOn = false;
  #over = false;

  constructor(options: StepperOptions) {
    this.#options = options;
  }

  accept(event: CoreEvent): void {
    if (this.#over) return;
    if (this.#stepping) this.#queue.push(event);
    else if (this.#drain(event) && !this.#turnPlanned) {
      if (this.#canWait(event)) this.#planLater();
      else this.plan();
    }
  }

  #canWait(event: CoreEvent): boolean {
    if (event.type !== "client" || event.message.type !== "request" || this.#goesOn || this.#over) return false;
    return this.#options.canWait(event.message.body);
  }

  /** Any other event ends the wait, and its batch includes the commands that have waited. */
  #planLater(): void {
    this.#turnBegan = undefined;
    this.#wait ??= this.#options.environment.setTimer(WAIT_MS, () => this.plan());
  }

  #stopWaiting(): void {
    this.#wait?.cancel();
    this.#wait = undefined;
  }

  /** Something waits for the end of this turn. */
  plan(): void {
    if (this.#turnPlanned || this.#over) return;
    this.#turnPlanned = true;
    this.#stopWaiting();
    this.#options.environment.endOfTurn(this.#endTurn);
  }

  /** The core has more to do: in this turn if there is time, else in the next, after whatever has arrived meanwhile. */
  goOn(mayBeInThisTurn: boolean): void {
    const { environment, sliceMs } = this.#options;
    const now = environment.now();
    if (mayBeInThisTurn && now - (this.#turnBegan ?? now) < sliceMs) this.accept(CONTINUE);
    else this.#goesOn = true;
  }

  /** Nothing is stepped or performed any more, not even the rest of what is under way. */
  end(): void {
    this.#over = true;
    this.#stopWaiting();
    this.#queue = [];
  }

  readonly #endTurn = (): void => {
    if (this.#over) return;
    if (this.#options.core.awaitsTurn) this.#drain(TURN);
    // What the end of the turn gives rise to leaves with it; what the batch gives rise to has a turn of its own.
    this.#turnPlanned = false;
    if (this.#over) return;
    try {
      this.#options.flush();
    } catch (error) {
      this.#options.failed(error);
    }
    this.#turnBegan = undefined;
    if (!this.#goesOn) return;
    this.#goesOn = false;
    this.#options.environment.endOfTurn(() => this.accept(CONTINUE));
  };

  /** Returns whether something waits for the end of the turn. */
  #drain(first: CoreEvent): boolean {
    let waits = false;
    this.#stepping = true;
    try {
      for (let event: CoreEvent | undefined = first; event !== undefined; event = this.#queue.shift()) {
        if (this.#step(event) > 0) waits = true;
      }
      waits ||= this.#turnPlanned || (first.type !== "tick" && this.#options.core.awaitsTurn);
      if (!waits) this.#turnBegan = undefined;
    } catch (error) {
      this.#options.failed(error);
      this.#queue = [];
    }
    this.#stepping = false;
    return waits;
  }

  /** Gives how many effects it had. */
  #step(event: CoreEvent): number {
    const { core, environment, perform, stepped } = this.#options;
    const now = environment.now();
    this.#turnBegan ??= now;
    const effects = core.step(event, now);
    stepped(event, effects, now);
    for (const effect of effects) {
      if (this.#over) break;
      perform(effect, now);
    }
    return effects.length;
  }
}
