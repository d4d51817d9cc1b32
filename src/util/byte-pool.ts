/**
 * Short byte arrays as views of shared buffers. A buffer of its own costs an engine an allocation outside of its heap, and work
 * for its collector: more than to encode a message.
 * @module
 */

/** What takes more of a buffer has one of its own, so that at most this much of a shared one stays unused. */
const LARGEST_SHARE = 1 / 8;

/** No byte is given out twice. */
export class BytePool {
  readonly #bufferBytes: number;
  #buffer: ArrayBuffer = new ArrayBuffer(0);
  /** Of `#buffer`. Reading `byteLength` is a call into the engine. */
  #left = 0;

  /** A view keeps its whole buffer alive: large buffers are for things that live about equally long. */
  constructor(bufferBytes = 8192) {
    this.#bufferBytes = bufferBytes;
  }

  /** So many zeros. */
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
