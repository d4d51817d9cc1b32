/**
 * Allocates short byte arrays as views of shared buffers. A separate buffer needs an allocation outside the heap and
 * work from the garbage collector, which costs more than encoding a message.
 * @module
 */

/** A larger array gets its own buffer, so that at most this share of a pooled buffer stays unused. */
const LARGEST_SHARE = 1 / 8;

/** The pool never reuses memory. A buffer is freed when all its views are garbage. */
export class BytePool {
  readonly #bufferBytes: number;
  #buffer: ArrayBuffer = new ArrayBuffer(0);
  /** The free bytes of `#buffer`. Reading `byteLength` instead would be a call into the engine. */
  #left = 0;

  /** A view keeps its whole buffer alive, so use large buffers only for arrays with similar lifetimes. */
  constructor(bufferBytes = 8192) {
    this.#bufferBytes = bufferBytes;
  }

  /** Returns `length` zero bytes. */
  take(length: number): Uint8Array<ArrayBuffer> {
    if (length > LARGEST_SHARE * this.#bufferBytes) return new Uint8Array(length);
    if (length >= this.#left) {
      this.#buffer = new ArrayBuffer(this.#bufferBytes);
      this.#left = this.#bufferBytes;
    }
    const bytes = new Uint8Array(this.#buffer, this.#bufferBytes - this.#left, length);
    this.#left -= length;
    return bytes;
  }
}
