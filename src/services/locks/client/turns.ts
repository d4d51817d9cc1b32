/**
 * The lock client handles each event in one **turn**: a user's call, a reply, a notice or a timer. A turn changes
 * only the client's own state. No user's code runs in it and no session ends, so nothing that a function has checked
 * can change, except through that function's own calls.
 *
 * Whatever can run a user's code is an **effect**, and waits for the end of the turn:
 * - telling a holder of a loss, which runs the listeners of its signal;
 * - ending a session that has run out, which tells all holders and runs the handlers of `onSession`;
 * - sending a command or opening a session, because the core then checks the session and may end it;
 * - the check of the clock behind a request's signal, which may be that of a lock or a job;
 * - ending a tracer's span.
 *
 * So a listener runs only between turns, but before the event returns: effects never wait for a microtask or a timer.
 * A listener that calls the client begins a turn of its own. Work that must follow a listener goes into `next`, and
 * must check the state again. Taking or freeing a cached lock that has no waiter needs no turn.
 * @module
 */
import { checks } from "../../../kernel/client/checked-signal.ts";
import type { ClientCore, LiveSession } from "../../../kernel/client/contract.ts";
import { assert } from "../../../kernel/protocol/errors.ts";

export class Turns {
  readonly #core: ClientCore;
  #isOpen = false;
  #effects: (() => void)[] | undefined;
  #hasFoundNoSession = false;

  constructor(core: ClientCore) {
    this.#core = core;
  }

  /** The session, unless it has run out. Ending it is then an effect. Reads the clock. */
  get session(): LiveSession | undefined {
    if (this.#hasFoundNoSession) return undefined;
    const session = this.#core.peekSession ? this.#core.peekSession() : this.#core.session;
    if (session !== undefined) return session;
    this.#hasFoundNoSession = this.#isOpen;
    this.after(this.#endSession);
    return undefined;
  }

  /** Whether `session` has been `undefined` in this turn. It then stays so, for the whole turn to see one state. */
  get hasFoundNoSession(): boolean {
    return this.#hasFoundNoSession;
  }

  /** Runs `work` as one turn, and then its effects. Inside a turn, `work` is a part of that turn. */
  run<T>(work: () => T): T {
    if (this.#isOpen) return work();
    this.#isOpen = checks.areSuspended = true;
    try {
      return work();
    } finally {
      // An effect may begin a turn, whose own effects come before the rest of these.
      const effects = this.#effects;
      this.#effects = undefined;
      this.#isOpen = checks.areSuspended = false;
      this.#hasFoundNoSession = false;
      if (effects !== undefined) for (const effect of effects) effect();
    }
  }

  /** Runs `effect` after this turn, in the order of these calls. Between turns it runs at once. It must not throw. */
  after(effect: () => void): void {
    if (!this.#isOpen) effect();
    else if (this.#effects === undefined) this.#effects = [effect];
    else this.#effects.push(effect);
  }

  /** Runs `work` as a turn of its own, once the effects so far have run. */
  next(work: () => void): void {
    this.after(() => this.run(work));
  }

  /**
   * Calls back at the end of this event-loop iteration, outside any turn. The connection writes then too, so asking is
   * an effect: otherwise the callback would run before the write of an earlier command.
   */
  afterIteration(callback: () => void): void {
    const { environment } = this.#core;
    if (this.#isOpen) this.after(environment.afterIteration.bind(environment, callback));
    else environment.afterIteration(callback);
  }

  /** Finds an event that does not begin a turn. */
  assertOpen(): void {
    assert(this.#isOpen, "the lock client changes its state only in a turn");
  }

  readonly #endSession = (): void => void this.#core.session;
}
