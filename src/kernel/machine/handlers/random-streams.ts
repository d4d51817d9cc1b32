/**
 * Gives a machine's handlers their random numbers (docs/internals/machines.md#random-numbers). They derive from a
 * secret seed in the log and from the entry's position, so every replica and every replay gets the same ones.
 * @module
 */
import type { EntryContext } from "../../protocol/machine.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import { keyDigest } from "../../util/digests.ts";
import { SecretRandom } from "../../util/secret-random.ts";

/**
 * Selects a stream: `Math.random`, a captured `Math.random`, `randomUUID` or `ctx.random`. They are separate so that a
 * logger on one node cannot shift a handler's numbers. These strings seed the streams, so they cannot change.
 */
export type Source = "" | " kept" | " uuid" | " ctx";

export interface Stream {
  /** A number in [0, 1). */
  next(): number;
}

/**
 * An entry can run a machine's code several times, as for a chain of migrations or for many ended sessions. Each
 * execution continues the entry's streams, so that it does not repeat the numbers of the previous execution.
 */
export class SecretStreams {
  readonly #machine: string;
  /** Compared by identity, because a node executes the same viewstamp again after it has restored a snapshot. */
  #entry: Viewstamp | undefined;
  readonly #streams: Map<Source, Stream> = new Map();

  constructor(machine: string) {
    this.#machine = machine;
  }

  /** `undefined` until the log has a seed. */
  of({ seed, viewstamp }: EntryContext, source: Source): Stream | undefined {
    if (seed === undefined) return undefined;
    if (viewstamp !== this.#entry) this.#streams.clear();
    this.#entry = viewstamp;
    const create = (): Stream => new SecretRandom(seed, viewstamp.seqno, keyDigest(this.#machine + source));
    return this.#streams.getOrInsertComputed(source, create);
  }
}

/** A UUID of version 4. */
export function uuidOf(stream: Stream): string {
  const bytes = new Uint8Array(16);
  for (let at = 0; at < bytes.length; at += 4) {
    const word = stream.next() * 2 ** 32;
    for (let byte = 0; byte < 4; byte++) bytes[at + byte] = word >>> (8 * byte);
  }
  bytes[6] = 0x40 | (bytes[6]! & 0x0f);
  bytes[8] = 0x80 | (bytes[8]! & 0x3f);
  const hex = bytes.toHex();
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}
