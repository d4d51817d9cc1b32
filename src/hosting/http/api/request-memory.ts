/**
 * Bounds the memory of the API requests that are in progress on one node (docs/reference/limits.md).
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { HEAP_SHARES } from "../../../kernel/protocol/heap-shares.ts";

/** An estimate for the objects of one request. An idle event stream, the largest kind, takes about this much. */
export const REQUEST_BYTES: number = 24 * 1024;
/** A body is held as bytes, as text, as a parsed value and as an encoded call. */
export const BODY_COPIES: number = 4;

export class RequestMemory {
  readonly maxBytes: number;
  #bytes = 0;
  #lastTurn: Promise<unknown> = Promise.resolve();

  constructor(heapBytes: number) {
    this.maxBytes = Math.floor(heapBytes * HEAP_SHARES.bursts.httpRequests);
  }

  /** @throws {ViewstampError} `Overloaded` */
  reserve(bytes: number): void {
    if (this.#bytes + bytes > this.maxBytes)
      throw new ViewstampError(
        "Overloaded",
        `the HTTP requests on this node have reached their limit of ${this.maxBytes} bytes: ask another node, or raise its heap limit`,
      );
    this.#bytes += bytes;
  }

  /** Runs one at a time the requests that need so much that they would keep evicting each other. */
  inTurn<Result>(run: () => Promise<Result>): Promise<Result> {
    const result = this.#lastTurn.then(run);
    const forget = (): void => {};
    this.#lastTurn = result.then(forget, forget);
    return result;
  }

  release(bytes: number): void {
    this.#bytes -= bytes;
  }
}
