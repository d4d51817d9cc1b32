/**
 * The draft of a date or of bytes. It is a real copy, because native functions such as `TextDecoder` refuse a proxy.
 * @module
 */
import { crc32 } from "../../util/crc32.ts";
import { keyDigest } from "../../util/digests.ts";
import { shellOf } from "./data.ts";
import { type Change, Draft } from "./draft.ts";

export type Leaf = Date | Uint8Array;

/** From this length on, comparing four bytes at a time is worth two more views. */
const LONG_BYTES = 256;

export class LeafDraft extends Draft<Leaf> {
  readonly shown: Leaf = shellOf(this.base, this.base instanceof Uint8Array ? "Bytes" : "Date") as Leaf;

  prepare(): Change | undefined {
    const { base, shown } = this;
    if (base instanceof Uint8Array) {
      const bytes = shown as Uint8Array;
      return areEqual(bytes, base) ? undefined : { digest: leafDigest(bytes), apply: () => base.set(bytes) };
    }
    const time = (shown as Date).getTime();
    return Object.is(time, base.getTime()) ? undefined : { digest: leafDigest(shown), apply: () => base.setTime(time) };
  }
}

export function leafDigest(leaf: Leaf): number {
  return leaf instanceof Uint8Array ? crc32(leaf) : keyDigest(leaf.getTime());
}

/** Both arrays begin at the start of their buffers. `copy` is empty if the handler has transferred its buffer. */
function areEqual(copy: Uint8Array, base: Uint8Array): boolean {
  let at = 0;
  if (copy.length >= LONG_BYTES) {
    const count = Math.floor(copy.length / 4);
    const [words, baseWords] = [new Int32Array(copy.buffer, 0, count), new Int32Array(base.buffer, 0, count)];
    for (let word = 0; word < count; word++) if (words[word] !== baseWords[word]) return false;
    at = 4 * count;
  }
  for (; at < copy.length; at++) if (copy[at] !== base[at]) return false;
  return true;
}
