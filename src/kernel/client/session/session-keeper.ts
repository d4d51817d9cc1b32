/**
 * Manages a client's current session: opens it on demand, and schedules its keep-alives. If those go unanswered, the
 * client declares the session lost. It does so before the cluster can expire the session and give its locks to others.
 * @module
 */

import type { KeepAlive, Open, SessionTicket } from "../../protocol/client-messages.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import { sameViewstamp, type Viewstamp } from "../../protocol/view.ts";
import type { LiveSession, SessionChange } from "../contract.ts";
import { expiredError, type SessionUser } from "../errors.ts";
import { ClientSession } from "./session.ts";

/** Timers stop while the computer is suspended. After it resumes, an expired session is noticed within this time. */
const CHECK_EVERY_MS = 1000;

/** An idle client delays its acknowledgement this long, because another command would carry it for free. */
const ACKNOWLEDGE_AFTER_MS = 250;

export interface SessionKeeperOptions {
  readonly environment: Environment;
  readonly timers: Pick<Environment, "setTimer">;
  readonly user: SessionUser;
  readonly ttlMs: number;
  readonly nextXid: () => number;
  /** Reports a lost session before any of its calls is rejected. */
  readonly changed: (change: SessionChange) => void;
  /** Called just before a session is lost, if one of its commands may have run. */
  readonly doubted: () => void;
  /** A keep-alive, an acknowledgement or the opening of the next session is due. */
  readonly due: () => void;
}

export class SessionKeeper {
  readonly #options: SessionKeeperOptions;
  #session: ClientSession | undefined;
  #timer: Timer | undefined;
  #timerAt = 0;
  #acknowledgeTimer: Timer | undefined;
  /** The newest ticket. It outlives `#session`, because `close` needs it to end the session. */
  #ticket: SessionTicket | undefined;

  constructor(options: SessionKeeperOptions) {
    this.#options = options;
  }

  /** The session that is open or being opened. */
  get current(): ClientSession | undefined {
    return this.#session;
  }

  get live(): LiveSession | undefined {
    return this.#session?.live;
  }

  /** Returns the current session, and creates one if there is none. */
  want(): ClientSession {
    this.#session ??= this.#newSession();
    return this.#session;
  }

  /** Ends the session if its deadline has passed. Every event handler must call this before it uses the session. */
  check(): void {
    if (this.#session?.isOver) this.expire(this.#session.refusal ?? "no keep-alive was confirmed in time");
  }

  /** A session's first ticket arrives before the session is known to be open. */
  ticketReceived(ticket: SessionTicket): void {
    const at = this.#session?.at;
    if (at === undefined || sameViewstamp(at, ticket.session)) this.#ticket = ticket;
  }

  ticketFor(session: Viewstamp): SessionTicket | undefined {
    return this.#ticket !== undefined && sameViewstamp(this.#ticket.session, session) ? this.#ticket : undefined;
  }

  /** Lets the cluster forget delivered replies, unless another command follows soon. */
  acknowledgeWhenIdle(): void {
    const requests = this.#session?.requests;
    if (this.#acknowledgeTimer !== undefined || requests?.needsAcknowledgement !== true) return;
    this.#acknowledgeTimer = this.#options.timers.setTimer(ACKNOWLEDGE_AFTER_MS, () => {
      this.#acknowledgeTimer = undefined;
      this.check();
      if (requests.needsAcknowledgement) requests.acknowledge();
      this.#options.due();
    });
  }

  /** The open or keep-alive to send now, if one is due. */
  ask(): Open | KeepAlive | undefined {
    const message = this.#session?.ask(this.#options.nextXid);
    if (message !== undefined) this.#arm();
    return message;
  }

  opened(at: Viewstamp, ttlMs: number, driftPercent: number, maxBodyBytes: number): void {
    const session = this.#session;
    session?.opened(at, ttlMs, driftPercent, maxBodyBytes);
    if (session?.live === undefined) return;
    this.#arm();
    this.#options.changed({ type: "opened", session: session.live });
  }

  keptAlive(driftPercent: number): void {
    this.#session?.keptAlive(driftPercent);
    this.#arm();
  }

  /** Like `lose`, but moves eligible unsent commands to a new session, ahead of commands that listeners send. */
  expire(reason: string): void {
    const next = this.#newSession();
    if (this.#session?.requests.handOver(next.requests)) this.#options.doubted();
    if (next.requests.size === 0) return this.lose(reason);
    this.lose(reason, next);
    this.#options.due();
  }

  /** Ends the session and rejects its unanswered commands. */
  lose(reason: string, next?: ClientSession): void {
    const session = this.detach(reason, next);
    const id = session?.live?.id ?? "";
    session?.requests.failAll((outcomeUnknown) => expiredError(id, reason, outcomeUnknown, this.#options.user));
  }

  /** Forgets the session and reports its loss. The caller must reject the session's commands. */
  detach(reason: string, next?: ClientSession): ClientSession | undefined {
    const session = this.#session;
    this.#session = next;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#acknowledgeTimer?.cancel();
    this.#acknowledgeTimer = undefined;
    if (session?.live !== undefined) this.#options.changed({ type: "lost", id: session.live.id, reason });
    return session;
  }

  #newSession(): ClientSession {
    return new ClientSession(this.#options.environment, this.#options.ttlMs);
  }

  #arm(): void {
    const { environment, timers } = this.#options;
    const { wakeAt } = this.#session ?? {};
    if (wakeAt === undefined) return;
    const now = environment.now();
    const at = Math.min(wakeAt, now + CHECK_EVERY_MS);
    if (this.#timer !== undefined && this.#timerAt <= at) return;
    this.#timer?.cancel();
    this.#timerAt = at;
    this.#timer = timers.setTimer(Math.max(0, at - now), () => {
      this.#timer = undefined;
      this.check();
      this.#session?.wake();
      this.#options.due();
      this.#arm();
    });
  }
}
