/**
 * Tracks one session on the client's side (docs/internals/replication.md). It sends the `open` message and the
 * keep-alives. Their answers determine how long the client may rely on the session.
 * @module
 */
import type { KeepAlive, Open } from "../../protocol/client-messages.ts";
import type { Environment } from "../../protocol/environment.ts";
import { sessionIdOf } from "../../protocol/session.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import type { LiveSession } from "../contract.ts";
import { Requests } from "./requests.ts";
import { SuspendAwareClock, Trust } from "./trust.ts";

/** With three keep-alives in a TTL, the session survives the loss of two. */
const KEEP_ALIVES_PER_TTL = 3;

class Live implements LiveSession {
  readonly id: string;
  readonly ttlMs: number;
  readonly at: Viewstamp;
  readonly trust: Trust;
  readonly driftPercent: number;
  readonly maxBodyBytes: number;

  constructor(at: Viewstamp, ttlMs: number, trust: Trust, driftPercent: number, maxBodyBytes: number) {
    this.id = sessionIdOf(at);
    this.at = at;
    this.ttlMs = ttlMs;
    this.trust = trust;
    this.driftPercent = driftPercent;
    this.maxBodyBytes = maxBodyBytes;
  }

  get trustedUntil(): number {
    return this.trust.until;
  }

  toJSON(): LiveSession {
    const { id, ttlMs, trustedUntil, driftPercent, maxBodyBytes } = this;
    return { id, ttlMs, trustedUntil, driftPercent, maxBodyBytes };
  }
}

export class ClientSession {
  readonly requests: Requests = new Requests();
  /** Why the cluster refused the last keep-alive, if the credential was the reason. */
  refusal: string | undefined;
  readonly #clock: SuspendAwareClock;
  readonly #ttlMs: number;
  #live: Live | undefined;
  /** The `open` or keep-alive in flight, and the time just before it was sent. */
  #asked: { readonly xid: number; readonly sent: number } | undefined;
  /** An open or keep-alive is to be sent as soon as possible. */
  #due = true;
  /** On the `SuspendAwareClock`, like the session's deadline. */
  #nextKeepAliveAt = 0;

  constructor(environment: Environment, ttlMs: number) {
    this.#clock = SuspendAwareClock.of(environment);
    this.#ttlMs = ttlMs;
  }

  get live(): LiveSession | undefined {
    return this.#live;
  }

  /** The session's id on the wire, once the session is open. */
  get at(): Viewstamp | undefined {
    return this.#live?.at;
  }

  /** The number of the session's unanswered messages on this connection. */
  get inFlight(): number {
    return this.requests.inFlight + (this.#asked === undefined ? 0 : 1);
  }

  /** Whether the session has nothing to send, and awaits no answer. */
  get isIdle(): boolean {
    return !this.#due && this.#asked === undefined && this.requests.outstanding === 0;
  }

  /** Whether the cluster may have ended the session by now. */
  get isOver(): boolean {
    return this.#live?.trust.isOver() ?? false;
  }

  /** The time of the next keep-alive or of the deadline, whichever is first. `undefined` until the session is open. */
  get wakeAt(): number | undefined {
    if (this.#live === undefined) return undefined;
    const { until } = this.#live.trust;
    return this.#due ? until : Math.min(until, this.#clock.toMonotonic(this.#nextKeepAliveAt));
  }

  wake(): void {
    if (this.#live !== undefined && this.#clock.latest() >= this.#nextKeepAliveAt) this.#due = true;
  }

  /** The open or keep-alive to send now, if one is due and none is under way. */
  ask(nextXid: () => number): Open | KeepAlive | undefined {
    if (!this.#due || this.#asked !== undefined) return undefined;
    const xid = nextXid();
    this.#asked = { xid, sent: this.#clock.earliest() };
    this.#due = false;
    if (this.#live === undefined) return { type: "open", xid, ttlMs: this.#ttlMs };
    this.#nextKeepAliveAt = this.#asked.sent + this.#live.ttlMs / KEEP_ALIVES_PER_TTL;
    return { type: "keepAlive", xid, session: this.#live.at };
  }

  isAsking(xid: number): boolean {
    return this.#asked?.xid === xid;
  }

  /** Handles the answer to `open`. If it is so late that the session may have expired, another `open` is sent. */
  opened(at: Viewstamp, ttlMs: number, driftPercent: number, maxBodyBytes: number): void {
    const { sent } = this.#asked as { sent: number };
    this.#asked = undefined;
    this.#due = true;
    const trust = new Trust(this.#clock, ttlMs, sent, driftPercent);
    if (!trust.isOver()) this.#live = new Live(at, ttlMs, trust, driftPercent, maxBodyBytes);
  }

  keptAlive(driftPercent: number): void {
    const { sent } = this.#asked as { sent: number };
    this.#asked = undefined;
    this.refusal = undefined;
    this.#live?.trust.confirm(sent, driftPercent);
  }

  /** Sends a keep-alive soon, so that the primary learns which connection gets this session's notifications. */
  attachAgain(): void {
    this.#due = true;
  }

  /** Sends the `open` or keep-alive again, after a refusal. */
  askAgain(): void {
    this.#asked = undefined;
    this.#due = true;
  }

  /** Queues all unanswered messages again, because the connection has ended. */
  resendAll(): void {
    this.askAgain();
    this.requests.resendAll();
  }
}
