/**
 * Decides when a client dials next. One timer covers all addresses, because browsers throttle a page by its failed
 * dials, whatever their address.
 * @module
 */
import type { Environment, Timer } from "../../protocol/environment.ts";
import { backoffMs } from "../../util/backoff.ts";
import { Backoff, MAX_BACKOFF_MS } from "./backoff.ts";

/** Up to this many failed dials in a row are delayed only by `Backoff`. A failover needs no more dials than that. */
const QUICK_DIALS = 6;
/**
 * A refused connection counts as only this fraction of a quick dial, so that the quick dials last through a restart of
 * all nodes. Such a dial costs the nodes nothing. Browsers never report refusals, so this causes no throttling.
 */
const REFUSED_WEIGHT = 1 / 4;
/** A short outage is over within this many further dials. */
const SHORT_OUTAGE_DIALS = 10;
const SHORT_OUTAGE_MAX_MS = 1000;
const OUTAGE_MAX_MS = 3000;

/** A primary that answers BUSY for this long may be cut off from the other nodes, so the client asks them. */
const BUSY_MS = 200;
/** After this many such probes the wait doubles, because thousands of probing clients would delay the recovery. */
const QUICK_BUSY_PROBES = 5;
const MAX_BUSY_DOUBLINGS = 4;

/** The wait after a node has refused the client because it is full. It doubles with each refusal. */
const FULL_MS = 1000;
const MAX_FULL_MS = 16_000;

export class DialTimer {
  /** The weighted count of consecutive dials that reached no node. */
  failedDials = 0;
  /** The refusals by full nodes since a primary last accepted this client. */
  fullRefusals = 0;
  /** The probes that found no successor of a busy primary. */
  busyProbes = 0;
  readonly backoff: Backoff;
  readonly #environment: Environment;
  readonly #dial: () => void;
  #timer: Timer | undefined;

  constructor(environment: Environment, dial: () => void) {
    this.#environment = environment;
    this.#dial = dial;
    this.backoff = new Backoff(environment);
  }

  get isSet(): boolean {
    return this.#timer !== undefined;
  }

  set(ms: number): void {
    this.cancel();
    this.#timer = this.#environment.setTimer(ms, () => {
      this.#timer = undefined;
      this.#dial();
    });
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Resets the delays, because the cluster has made progress. */
  reset(): void {
    this.backoff.reset();
    this.busyProbes = 0;
  }

  /** The wait before the next probe, while the primary is busy. */
  busyMs(): number {
    const doublings = this.busyProbes - QUICK_BUSY_PROBES;
    if (doublings <= 0) return BUSY_MS;
    return backoffMs(BUSY_MS, doublings, { maxDoublings: MAX_BUSY_DOUBLINGS, jitter: this.#environment.random() });
  }

  fullMs(): number {
    return backoffMs(FULL_MS, this.fullRefusals - 1, { maxMs: MAX_FULL_MS, jitter: this.#environment.random() });
  }

  dialFailed(wasRefused: boolean): void {
    this.failedDials += wasRefused && this.failedDials < QUICK_DIALS ? REFUSED_WEIGHT : 1;
  }

  /**
   * The minimum wait that the failed dials require. Chromium delays each new WebSocket exponentially in the page's
   * ratio of failed to successful dials, by 1 to 5 s once the ratio is 16. A client with an open session passes
   * `sessionTtlMs`, and dials often enough to reconnect before the session expires.
   */
  outageMs(sessionTtlMs: number | undefined): number {
    const doublings = this.failedDials - QUICK_DIALS;
    if (doublings < 0) return 0;
    const idleMaxMs = doublings < SHORT_OUTAGE_DIALS ? SHORT_OUTAGE_MAX_MS : OUTAGE_MAX_MS;
    const maxMs =
      sessionTtlMs === undefined ? idleMaxMs : Math.min(OUTAGE_MAX_MS, Math.max(MAX_BACKOFF_MS, sessionTtlMs / 10));
    return backoffMs(MAX_BACKOFF_MS, doublings, { maxMs, jitter: this.#environment.random() });
  }
}
