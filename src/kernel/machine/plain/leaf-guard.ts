/**
 * Tracks a handler's changes to a `Date` or a byte array in the state, so that a failed command can be undone. Native
 * functions such as `TextDecoder` refuse a proxy. So the handler gets a real copy, which is compared with the stored
 * value when the command commits.
 * @module
 */
import { crc32 } from "../../util/crc32.ts";
import { keyDigest } from "../../util/digests.ts";
import { exactShellOf } from "./data.ts";
import { Guard } from "./guard.ts";

export type Leaf = Date | Uint8Array;

/** From this length on, comparing four bytes at a time repays the cost of creating two `Int32Array` views. */
const LONG_BYTES = 256;

/** For a date, `base` is its time in milliseconds. */
export class LeafGuard extends Guard<number | Uint8Array> {
  /** The handler's copy. All transactions share a date's copy. Bytes may be large, so theirs lasts one transaction. */
  #copy: Leaf | undefined;

  /** Nothing else may refer to the leaf. */
  constructor(leaf: Leaf) {
    super(leaf instanceof Uint8Array ? leaf : leaf.getTime());
    if (!(leaf instanceof Uint8Array)) this.#copy = leaf;
  }

  override get data(): Leaf {
    return typeof this.base === "number" ? new Date(this.base) : this.base;
  }

  get shown(): Leaf {
    return this.#copy ?? (exactShellOf(this.base as Uint8Array, "Bytes") as Leaf);
  }

  newTwin(): object {
    return typeof this.base === "number" ? this.shown : this.base;
  }

  override read(parent: Guard | undefined, key: unknown): object {
    const copy = super.read(parent, key);
    if (typeof this.base !== "number") parent?.showsCopy(this, key);
    return copy;
  }

  protected override open(): void {
    this.transaction.watch(this);
    if (typeof this.base !== "number") this.#copy = this.shown;
    // An earlier handler may have saved a reference to the date, and changed it since.
    else if (!Object.is(timeOf(this.#copy as Date), this.base)) Date.prototype.setTime.call(this.#copy, this.base);
  }

  toJSON(): unknown {
    const leaf: Leaf & { toJSON?: () => unknown } = this.isOpen ? this.shown : this.data;
    return leaf.toJSON === undefined ? leaf : leaf.toJSON();
  }

  prepare(): number | undefined {
    const { base, shown } = this;
    if (typeof base !== "number") return areEqual(shown as Uint8Array, base) ? undefined : leafDigest(shown);
    const time = timeOf(shown as Date);
    return Object.is(time, base) ? undefined : keyDigest(time);
  }

  apply(): void {
    if (typeof this.base === "number") this.base = timeOf(this.shown as Date);
    else this.base.set(this.shown as Uint8Array);
  }

  override release(): void {
    super.release();
    if (typeof this.base !== "number") this.#copy = undefined;
    else if (!isAsNew(this.#copy as Date)) this.#copy = new Date(this.base);
    else if (!Object.is(timeOf(this.#copy as Date), this.base)) Date.prototype.setTime.call(this.#copy, this.base);
  }
}

function timeOf(date: Date): number {
  return Date.prototype.getTime.call(date);
}

/** False if a handler has frozen the date or added a field. Reusing that date would affect the next transaction. */
function isAsNew(date: Date): boolean {
  for (const _ in date) return false;
  return Object.isExtensible(date);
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
