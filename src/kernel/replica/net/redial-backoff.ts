/**
 * Computes how long a node waits before it dials a peer again, after a failed dial, a lost connection or a rejected
 * handshake.
 * @module
 */
import type { Environment } from "../../protocol/environment.ts";
import { backoffMs } from "../../util/backoff.ts";

const FIRST_RETRY_MS = 10;
const MAX_RETRY_MS = 500;
/** A rejected handshake needs an operator, so it is retried rarely. */
const FIRST_REJECTED_MS = 1_000;
const MAX_REJECTED_MS = 10_000;
/**
 * Connections that last less than this count as failures, except for the first in a row. Otherwise two nodes that close
 * each other's connections would redial in a tight loop.
 */
const STEADY_MS = 1_000;

export class RedialBackoff {
  readonly #environment: Environment;
  #failures = 0;
  #shortConnections = 0;
  #rejections = 0;
  #rejectedAt = 0;
  #resetAt = Number.NEGATIVE_INFINITY;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  welcomed(): void {
    this.#rejections = 0;
  }

  /** Returns the wait. The first is 0, to learn quickly whether the peer is gone. A failed dial has no `upSince`. */
  afterLoss(upSince: number | undefined): number {
    if (upSince !== undefined) {
      const isSteady = this.#environment.now() - upSince >= STEADY_MS;
      this.#failures = isSteady ? 0 : this.#shortConnections;
      this.#shortConnections = isSteady ? 0 : this.#shortConnections + 1;
    }
    const failures = this.#failures++;
    if (failures === 0) return 0;
    return backoffMs(FIRST_RETRY_MS, failures - 1, { maxMs: MAX_RETRY_MS, jitter: this.#environment.random() });
  }

  afterRejection(): number {
    this.#rejectedAt = this.#environment.now();
    return backoffMs(FIRST_REJECTED_MS, this.#rejections++, { maxMs: MAX_REJECTED_MS });
  }

  /**
   * Called when the peer has dialed this node. Returns a new wait, or `undefined` to keep the current wait. The resets
   * are rate-limited, so that two nodes cannot trigger each other's dials in a loop.
   */
  afterPeerConnected(): number | undefined {
    const now = this.#environment.now();
    if (this.#rejections > 0) return Math.max(0, this.#rejectedAt + FIRST_REJECTED_MS - now);
    if (now - this.#resetAt < MAX_RETRY_MS) return undefined;
    this.#resetAt = now;
    this.#failures = 0;
    return 0;
  }
}
