/**
 * Represents a machine's *plain state*: one made of ordinary objects, without tables. Each object is wrapped in a
 * *guard*, which tracks handlers' changes so that a failed command can be undone. This class has the root guard, and
 * measures the state's memory.
 * @module
 */
import type { Keeping } from "../../protocol/codec/stored.ts";
import { encodeValue, STATE_DEPTH } from "../../protocol/codec/values.ts";
import { type Measured, measureLeaf, type Overhead, STEP_WORK, workOf } from "../../protocol/machine-memory.ts";
import { MAX_KEPT_HOLES } from "../../util/holes.ts";
import { valuesOf } from "./aliases.ts";
import { CollectionGuard } from "./collection-guard.ts";
import { deepCopy } from "./data.ts";
import { GRAPH_FORMAT, HOLEY_GRAPH_FORMAT, slicesOf } from "./graph-format.ts";
import { Guard } from "./guard.ts";
import { dataOf, forEachContainer, hasHoles, Walk } from "./guarding.ts";

/**
 * The memory that a guard adds to `measureLeaf`'s figure, on 64-bit V8. It includes what a transaction retains for each
 * object that it reads, so reading cannot exceed the quota. Copies of large byte arrays are not counted, because they
 * are outside the heap.
 */
export const GUARD_BYTES: Overhead = { object: 160, largeObject: 700 };
/** The memory of an entry in a collection's mirror (`collection-guard.ts`), and of the stand-in for an object in it. */
const MIRRORED_BYTES = 40;
const TWIN_BYTES = 32;
/** The memory of a hole. Beyond about ten holes per item, engines switch to a hash table, where holes are free. */
const HOLE_BYTES = 12;
const MAX_HOLES_PER_ITEM = 10;

export class PlainState {
  /** A guard, unless the state is an instance of a class. */
  readonly root: object;
  /** Whether the rules of feature level 7 apply. */
  readonly isExact: boolean;
  /** Whether arrays keep their holes, as they do from feature level 8. */
  readonly keepsHoles: boolean;
  #lacksMirrors: boolean;
  /** The result of the last whole measurement. */
  #measuredBytes: number | undefined;

  constructor(root: object, { keepsKinds, keepsHoles }: Keeping, hasMirrors: boolean = false) {
    this.root = root;
    this.isExact = keepsKinds;
    this.keepsHoles = keepsHoles;
    this.#lacksMirrors = keepsKinds && !hasMirrors;
  }

  /** The same guards under the rules of a later feature level. */
  under(rules: Keeping): PlainState {
    if (this.isExact === rules.keepsKinds && this.keepsHoles === rules.keepsHoles) return this;
    return new PlainState(this.root, rules, this.isExact && !this.#lacksMirrors);
  }

  /** Fills the collections' mirrors. Call this before the first transaction, but only once the upgrade cannot fail. */
  takeEffect(): void {
    if (!this.#lacksMirrors) return;
    this.#lacksMirrors = false;
    forEachContainer(this.root, (guard) => guard instanceof CollectionGuard && guard.mirror());
  }

  /** The state for reading outside a transaction. */
  view(): object {
    return this.root instanceof Guard ? this.root.shown : this.root;
  }

  /** Plain data, which may be changed freely. */
  copy(): object {
    return deepCopy(this.root, { sourceOf: dataOf, keepsHoles: this.keepsHoles });
  }

  /** Yields a snapshot's values. The state must not change until the end. @throws if the state cannot be encoded */
  *encoded(): Generator<Uint8Array, undefined> {
    if (!this.isExact) for (const value of valuesOf(this.root)) yield encodeValue(value, STATE_DEPTH);
    else {
      yield encodeValue(this.keepsHoles ? HOLEY_GRAPH_FORMAT : GRAPH_FORMAT);
      for (const slice of slicesOf(this.root)) yield encodeValue(slice);
    }
  }

  /**
   * Like `measureValue`, but includes the guards. It also creates the missing facades of maps and sets, a few in each
   * step. Creating them all at once, in a restore or in the upgrade to feature level 7, would stall the node.
   *
   * It creates facades only if the last measurement was within `maxBytes`. A state written before guards existed may be
   * several times the quota, and its facades would leave no memory for a migration or a peer's snapshot.
   */
  *measure(maxBytes: number): Generator<Measured, undefined, undefined> {
    const hasRoom = this.#measuredBytes !== undefined && this.#measuredBytes <= maxBytes;
    let allBytes = 0;
    let bytes = 0;
    let work = 0;
    for (const walk = new Walk(this.root); walk.step();) {
      const value = walk.repeats === undefined ? walk.value : undefined;
      const own = value instanceof Guard ? bytesOf(value) : measureLeaf(value);
      bytes += own;
      allBytes += own;
      work += workOf(value, own);
      if (hasRoom && value instanceof Guard) work += value.makeShown();
      if (work < STEP_WORK) continue;
      yield { bytes, work };
      bytes = 0;
      work = 0;
    }
    this.#measuredBytes = allBytes;
    yield { bytes, work };
    return undefined;
  }

  /** Makes the facades for the switch to feature level 7, if they fit. Yields its work, and returns the size. */
  *prepareSwitch(maxBytes: number): Generator<number, number, undefined> {
    for (const { work } of this.measure(maxBytes)) yield work;
    const bytes = this.#measuredBytes!;
    if (bytes <= maxBytes) for (const { work } of this.measure(maxBytes)) yield work;
    return bytes;
  }
}

function bytesOf(guard: Guard): number {
  const data = dataOf(guard);
  if (hasHoles(guard)) {
    const allocated = Math.min(guard.holes, MAX_HOLES_PER_ITEM * (1 + guard.base.length - guard.holes));
    // Holes beyond `MAX_KEPT_HOLES` always count. They slow down loops, and only the quota limits them.
    const holes = Math.max(allocated, guard.holes - MAX_KEPT_HOLES);
    return measureLeaf(data) + GUARD_BYTES.object + holes * HOLE_BYTES;
  }
  if (!(guard instanceof CollectionGuard))
    return measureLeaf(data) + (data instanceof Uint8Array ? GUARD_BYTES.largeObject / 2 : GUARD_BYTES.object);
  return measureLeaf(data) + GUARD_BYTES.largeObject + guard.base.size * (MIRRORED_BYTES + TWIN_BYTES);
}
