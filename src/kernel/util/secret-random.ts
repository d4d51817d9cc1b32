/**
 * Generates the random numbers that machines use, from a secret key and the ChaCha20 key stream. Replicas with the same
 * key get the same numbers, but a client that sees some of them cannot predict the others.
 * @module
 */
import { chacha20 } from "@noble/ciphers/chacha.js";

export const KEY_BYTES = 32;

const BLOCK_BYTES = 64;
/** Most handlers need few numbers, so the buffer starts at one block, and doubles up to this size. */
const MAX_BUFFER_BYTES = 1024;

/** Derives a separate key for each `number`. A derived key reveals neither `key` nor any other derived key. */
export function derivedKey(key: Uint8Array, number: number): Uint8Array {
  return chacha20(key, nonceOf(number, 0), new Uint8Array(KEY_BYTES));
}

/** Replicas must get the same numbers in every release, so the output can never change. */
export class SecretRandom {
  readonly #key: Uint8Array;
  readonly #nonce: Uint8Array;
  #buffer: Uint8Array | undefined;
  #at = 0;
  #nextBlock = 0;

  /** Each combination of `number` (a safe integer) and `stream` (32 bits) gives an independent sequence. */
  constructor(key: Uint8Array, number: number, stream: number) {
    this.#key = key;
    this.#nonce = nonceOf(number, stream);
  }

  /** A number in [0, 1) with 53 random bits. */
  next(): number {
    const high = this.#word() >>> 5;
    const low = this.#word() >>> 6;
    return (high * 2 ** 26 + low) / 2 ** 53;
  }

  #word(): number {
    const bytes = this.#buffer === undefined || this.#at === this.#buffer.length ? this.#refill() : this.#buffer;
    const at = this.#at;
    this.#at += 4;
    return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
  }

  #refill(): Uint8Array {
    const zeros = new Uint8Array(Math.min((this.#nextBlock + 1) * BLOCK_BYTES, MAX_BUFFER_BYTES));
    this.#buffer = chacha20(this.#key, this.#nonce, zeros, undefined, this.#nextBlock);
    this.#nextBlock += zeros.length / BLOCK_BYTES;
    this.#at = 0;
    return this.#buffer;
  }
}

/** Three words in little-endian order. */
function nonceOf(number: number, stream: number): Uint8Array {
  const nonce = new Uint8Array(12);
  const high = Math.floor(number / 2 ** 32);
  for (let at = 0; at < 4; at++) {
    nonce[at] = number >>> (8 * at);
    nonce[4 + at] = high >>> (8 * at);
    nonce[8 + at] = stream >>> (8 * at);
  }
  return nonce;
}
