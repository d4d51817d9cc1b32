/**
 * Closes a client within a time limit. It asks the cluster to end the client's session, so that its locks are freed at
 * once, and then closes the connections.
 * @module
 */
import type { Declined, RefusalCode, ServerMessage } from "../protocol/client-messages.ts";
import type { Environment, Timer } from "../protocol/environment.ts";
import { ORIGIN, type Viewstamp } from "../protocol/view.ts";
import type { ClientLink } from "./connection/link.ts";
import type { PrimaryFinder } from "./connection/primary-finder.ts";
import { FINAL_REFUSALS } from "./errors.ts";

export const CLOSED_REASON = "the client was closed";

/** The minimum wait, so that the `end` message is written even if `closeMs` is used up. */
const MIN_CLOSE_MS = 20;

export interface ClosingSetup {
  readonly environment: Environment;
  readonly finder: Pick<PrimaryFinder, "link">;
  /** The session that was open. */
  readonly session: Viewstamp | undefined;
  readonly closeMs: number;
  /** How much of `closeMs` the caller has already waited without a reply. */
  readonly waitedMs: number;
  readonly nextXid: () => number;
  /** Called when the node refuses the `end` message temporarily. */
  readonly refused: (code: RefusalCode, text: string) => void;
  /** Stops the connections and the client's other timers, so that nothing calls back after `done`. */
  readonly stop: () => void;
  readonly done: () => void;
}

export class Closing {
  readonly session: Viewstamp;
  readonly #setup: ClosingSetup;
  readonly #timer: Timer;
  /** The xid of the `end` message, if one is in flight on this connection. */
  #xid: number | undefined;

  constructor(setup: ClosingSetup) {
    const { environment, session = ORIGIN, closeMs, waitedMs } = setup;
    this.session = session;
    this.#setup = setup;
    const leftMs = Math.max(closeMs - waitedMs, Math.min(closeMs, MIN_CLOSE_MS));
    this.#timer = environment.setTimer(leftMs, () => this.finish());
  }

  get isWaiting(): boolean {
    return this.#xid !== undefined;
  }

  /** Sends the `end` message to the primary, unless one is in flight. */
  send(link: ClientLink): void {
    if (this.isWaiting) return;
    this.#xid = this.#setup.nextXid();
    link.send({ type: "end", xid: this.#xid, session: this.session });
  }

  connectionLost(): void {
    this.#xid = undefined;
  }

  received(message: ServerMessage): void {
    if (message.type === "ended" && message.xid === this.#xid) this.#disconnect();
    else if (message.type === "declined" && message.xid === this.#xid) this.#declined(message);
  }

  /** Disconnects a client that has no session to end. */
  hangUp(): void {
    const { link } = this.#setup.finder;
    // A node that owes an answer may be hung. No pending message matters now, so drop the link without waiting.
    if (link !== undefined && link.quietMs > 0) link.drop(CLOSED_REASON, true);
    this.#disconnect();
  }

  /** Completes the close at once, without waiting for an answer or for the socket to close. */
  finish(): void {
    this.#timer.cancel();
    this.#setup.stop();
    this.#setup.done();
  }

  #declined({ code, text }: Declined): void {
    if (code === "SESSION_EXPIRED" || code === "INVALID" || code in FINAL_REFUSALS) return this.#disconnect();
    this.#xid = undefined;
    this.#setup.refused(code, text);
  }

  /** Finishes once the transport has closed the current connection, so that no socket outlives `close`. */
  #disconnect(): void {
    const { environment, finder, stop } = this.#setup;
    const { link } = finder;
    if (link === undefined || environment.hidesClosedSockets?.() === true) return this.finish();
    link.onClosed = () => this.finish();
    stop();
  }
}
