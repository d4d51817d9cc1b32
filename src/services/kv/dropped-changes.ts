/**
 * What the history of keys remembers of the changes that it has dropped. The file `key-history` holds these tables, so
 * a change to their size or hash needs a new format of that file.
 * @module
 */
import type { Reader, Writer } from "../../kernel/protocol/codec/bytes.ts";

/** Prefixes are told apart by this many code units. */
const SUMMARY_DEPTH = 48;
const SUMMARY_BUCKET_BITS = 10;

/**
 * An upper bound, in fixed space, on the version of the last dropped change under any prefix. It keeps the position of
 * a watcher on a quiet prefix valid while other keys change. There is one hash table for each prefix length. A
 * collision can only raise the bound, which costs a watcher a snapshot but never a change.
 */
export class DroppedChanges {
  readonly #versions = new Float64Array(SUMMARY_DEPTH << SUMMARY_BUCKET_BITS);
  #latest = 0;

  add(key: string, version: number): void {
    this.#latest = version;
    for (let at = 0, hash = 0; at < key.length && at < SUMMARY_DEPTH; at++) {
      hash = nextHash(hash, key.charCodeAt(at));
      this.#versions[slotOf(at, hash)] = version;
    }
  }

  copy(): DroppedChanges {
    const copy = new DroppedChanges();
    copy.#versions.set(this.#versions);
    copy.#latest = this.#latest;
    return copy;
  }

  /** Writes the latest version, then each slot in use and its version, then 0. */
  write(writer: Writer): void {
    writer.varuint(this.#latest);
    for (let slot = 0; slot < this.#versions.length; slot++) {
      if (this.#versions[slot] === 0) continue;
      writer.varuint(slot + 1);
      writer.varuint(this.#versions[slot]!);
    }
    writer.varuint(0);
  }

  static read(reader: Reader): DroppedChanges {
    const dropped = new DroppedChanges();
    dropped.#latest = reader.varuint();
    for (let slot = reader.varuint(); slot > 0; slot = reader.varuint()) dropped.#versions[slot - 1] = reader.varuint();
    return dropped;
  }

  latestUnder(prefix: string): number {
    let latest = this.#latest;
    for (let at = 0, hash = 0; at < prefix.length && at < SUMMARY_DEPTH; at++) {
      hash = nextHash(hash, prefix.charCodeAt(at));
      latest = Math.min(latest, this.#versions[slotOf(at, hash)]!);
    }
    return latest;
  }
}

/** Fibonacci hashing, whose high bits are the well-mixed ones. */
function nextHash(hash: number, unit: number): number {
  return Math.imul((hash ^ (hash >>> 15)) + unit + 1, 0x9e3779b1);
}

function slotOf(depth: number, hash: number): number {
  return (depth << SUMMARY_BUCKET_BITS) | (hash >>> (32 - SUMMARY_BUCKET_BITS));
}
