/**
 * Computes how long a client waits for an answer before it considers the node dead and tries another. The limit adapts
 * to slow networks.
 * @module
 */
import type { ClientLink, LinkEnd } from "./link.ts";

const MAX_SILENCE_MS = 8000;

export class SilenceLimit {
  /** The limit for the next connection. */
  ms: number;
  readonly minMs: number;
  readonly #maxMs: number;
  /** The address of the last connection, if that connection timed out. */
  #silentUrl: string | undefined;

  constructor(silenceMs: number, sessionTtlMs: number) {
    this.ms = silenceMs;
    this.minMs = silenceMs;
    // The client must notice a dead node early enough to keep its session alive at another one.
    this.#maxMs = Math.min(MAX_SILENCE_MS, sessionTtlMs / 3);
  }

  /**
   * Learns from a connection that has ended. The limit doubles if the node never answered in time, or timed out twice
   * in a row, because the node may just be far away. Otherwise the limit is twice the slowest answer.
   */
  learn({ slowestMs, url }: ClientLink, { kind }: LinkEnd): void {
    const isTooShort = kind === "silent" && (slowestMs === undefined || url === this.#silentUrl);
    this.#silentUrl = kind === "silent" ? url : undefined;
    this.ms = Math.max(this.minMs, Math.min(this.#maxMs, 2 * (isTooShort ? this.ms : (slowestMs ?? 0))));
  }
}
