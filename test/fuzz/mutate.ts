// Seeded corruption of valid input.
import { SeededRandom } from "../../src/kernel/util/random.ts";

/** Boundaries of lengths, type tags and variable-length integers. */
const EDGE_BYTES = [0, 1, 2, 0x3f, 0x40, 0x7f, 0x80, 0x81, 0xc0, 0xfe, 0xff];

export class Mutator {
  readonly #random: SeededRandom;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  below(limit: number): number {
    return Math.floor(this.#random.next() * limit);
  }

  pick<Value>(values: readonly Value[]): Value {
    return values[this.below(values.length)]!;
  }

  /** A sample of the corpus with one to four changes. */
  bytes(corpus: readonly Uint8Array[]): Uint8Array {
    let bytes: Uint8Array = Uint8Array.from(this.pick(corpus));
    for (let changes = this.pick([1, 1, 1, 2, 2, 4]); changes > 0; changes--) bytes = this.#changed(bytes, corpus);
    return bytes;
  }

  #changed(bytes: Uint8Array, corpus: readonly Uint8Array[]): Uint8Array {
    const at = this.below(bytes.length);
    const span = 1 + this.below(8);
    const [before, after] = [bytes.subarray(0, at), bytes.subarray(at)];
    const inserted = (...parts: Uint8Array[]): Uint8Array => Uint8Array.from(Buffer.concat([before, ...parts]));
    switch (this.below(10)) {
      case 0:
        return before;
      case 1:
        return inserted(after.subarray(span));
      case 2:
        return inserted(
          Uint8Array.from({ length: span }, () => this.below(256)),
          after,
        );
      case 3: {
        const other = this.pick(corpus);
        return inserted(other.subarray(this.below(other.length)));
      }
      // A short piece many times over: deep nesting and long lists.
      case 4:
        return inserted(...Array(this.pick([2, 10, 300])).fill(after.subarray(0, span)), after);
      case 5:
        return bytes.fill(this.pick(EDGE_BYTES), at, at + span);
      case 6:
        return bytes.fill(this.pick(EDGE_BYTES), at, at + 1);
      case 7:
        return bytes.fill(this.below(256), at, at + 1);
      default:
        return bytes.fill(bytes[at]! ^ (1 << this.below(8)), at, at + 1);
    }
  }
}
