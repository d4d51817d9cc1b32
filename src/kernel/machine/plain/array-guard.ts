/**
 * Implements the *guard* of an array: the proxy handler through which a user's code reads and changes an array of the
 * state, so that a failed command can be undone. It changes the real array and logs how to undo that, so `shift` and
 * `splice` are as fast as ever.
 *
 * From feature level 8, an array may have empty slots (*holes*). Their number is bounded, because one huge index would
 * otherwise make each later loop hang every node, also in a replay.
 * @module
 */
import { MAX_HOLES } from "../../protocol/codec/values.ts";
import { keyDigest } from "../../util/digests.ts";
import {
  indexesIfHoles,
  indexesOf,
  isSparse,
  lengthen,
  MAX_ARRAY_LENGTH,
  MAX_KEPT_HOLES,
  sparseSlice,
} from "../../util/holes.ts";
import { ArrayChanges, type Density, spliced } from "./array-changes.ts";
import { ARRAY_METHODS, type Items } from "./array-methods.ts";
import { checkHoles, notPlain } from "./data.ts";
import { Guard, stored, unwrap } from "./guard.ts";
import { fieldOf, ProxyGuard } from "./proxy-guard.ts";

const HOLE_DIGEST = -1;

export class ArrayGuard extends ProxyGuard<unknown[], ArrayChanges> implements Items {
  /** Always 0 before feature level 8, where the commit fills the holes. */
  holes = 0;

  /** Call this after filling `base`, if it may have holes. */
  countHoles(): number {
    const { length } = this.base;
    this.holes = length - (indexesIfHoles(this.base)?.length ?? length);
    return this.holes;
  }

  get density(): Density {
    if (this.holes === 0) return "full";
    return isSparse(this.base.length, this.base.length - this.holes) ? "sparse" : "holey";
  }

  get(_target: object, key: string | symbol): unknown {
    if (key === "length") return this.base.length;
    const value: unknown = this.base[key as never];
    if (typeof value === "object") return this.show(value, Number(key));
    if (typeof value === "function") return ARRAY_METHODS.get(key) ?? value;
    return value === undefined ? this.missing(key) : value;
  }

  write(key: string | symbol, value: unknown): void {
    const index = indexOf(key);
    if (key === "length") this.resize(Number(value));
    else if (index === undefined) throw notPlain(`the property ${String(key)} of an array`);
    else {
      if (index > this.base.length) this.resize(index);
      // Engines differ in whether `sort` stores an item that has not moved.
      if (!(index in this.base && Object.is(this.base[index], unwrap(value)))) this.splice(index, 1, [value]);
    }
  }

  remove(key: string | symbol): boolean {
    const index = indexOf(key);
    if (index === undefined || index >= this.base.length) return key !== "length";
    const { keepsHoles } = this.transaction;
    if (keepsHoles && !(index in this.base)) return true;
    this.splice(index, 1, [undefined]);
    if (keepsHoles) this.holes++;
    return delete this.base[index];
  }

  has(_target: object, key: string | symbol): boolean {
    return key in this.base;
  }

  ownKeys(): (string | symbol)[] {
    return Reflect.ownKeys(this.base);
  }

  describe(target: object, key: string | symbol): PropertyDescriptor | undefined {
    if (key === "length") return Object.getOwnPropertyDescriptor(this.base, key);
    return Object.hasOwn(this.base, key) ? fieldOf(this.get(target, key)) : undefined;
  }

  resize(length: number): void {
    checkLength(length);
    const { base } = this;
    const old = base.length;
    if (length <= old) return void this.splice(length, old - length, []);
    if (this.transaction.keepsHoles) {
      // Only a large gap is checked. Holes from deletes and small gaps are limited by the quota instead.
      if (length - old > MAX_HOLES) checkHoles(this.holes + length - old, MAX_KEPT_HOLES);
      this.toChange(0).spliced(old, old, [], length - old, "sparse");
      lengthen(base, length, old - this.holes);
      this.holes += length - old;
      return;
    }
    checkHoles(length - old);
    this.splice(old, 0, new Array(length - old));
    // The new slots are empty until the commit.
    base.length = old;
    base.length = length;
  }

  /** Returns the record of changes, prepared for a change that replaces `count` slots. */
  private toChange(count: number): ArrayChanges {
    const changes = (this.draftToChange().changes ??= new ArrayChanges(this.holes));
    changes.willChange(this.base, this.base.length - this.holes, this.density, count);
    return changes;
  }

  splice(start: number, count: number, items: readonly unknown[]): readonly unknown[] {
    const { base, density } = this;
    const { length } = base;
    if (items.length === 0 && (count === 0 || start === length)) return [];
    const replaced = Math.min(count, length - start);
    checkLength(length - replaced + items.length);
    const changes = this.toChange(replaced);
    const received = items.map((item) => stored(unwrap(item)));
    const removed = spliced(base, start, count, received, density);
    changes.spliced(length, start, removed, items.length, density);
    for (let at = 0; at < items.length; at++) changes.wrote(start + at);
    const removedHoles = density === "full" ? 0 : replaced - indexesOf(removed).length;
    this.holes -= removedHoles;
    if (removedHoles > 0 || replaced !== items.length) changes.layout++;
    return removed;
  }

  reorder(items: readonly unknown[]): void {
    const { base } = this;
    let changes: ArrayChanges | undefined;
    for (let index = 0; index < items.length; index++) {
      const item = unwrap(items[index]);
      if (Object.is(base[index], item)) continue;
      // Announcing a change to every slot copies the array, so no undo-log entry is needed.
      changes ??= this.toChange(base.length);
      if (item instanceof Guard) item.fixPlace();
      base[index] = item;
      changes.wrote(index);
    }
  }

  get version(): number {
    return this.draft?.changes?.cost ?? 0;
  }

  get layout(): number {
    return this.draft?.changes?.layout ?? 0;
  }

  override undo(): void {
    const changes = this.draft!.changes!;
    this.base = changes.undone(this.base);
    this.holes = changes.holes;
  }

  /** Returns a copy of the array as it was before the handler changed it. */
  original(): readonly unknown[] {
    const copy = (array: unknown[]): unknown[] =>
      this.holes > 0 || this.draft!.changes!.holes > 0 ? sparseSlice(array, 0, array.length) : array.slice();
    return this.draft!.changes!.undone(this.base, copy);
  }

  shallowCopy(): object {
    return this.holes === 0 ? [...(this.shown as unknown[])] : (this.shown as unknown[]).slice();
  }

  protected override shape(target: object): void {
    if (this.density === "sparse") lengthen(target as unknown[], this.base.length, this.base.length - this.holes);
  }

  toJSON(): unknown {
    return this.base;
  }

  prepare(): number {
    const { base, transaction } = this;
    const changes = this.draft!.changes!;
    const indexes = changes.writtenIndexes();
    let digest = changes.digestOfLength(base.length);
    for (let at = 0; at < indexes.length; at++) {
      const index = indexes[at]!;
      const isHole = this.holes > 0 && !(index in base);
      if (!isHole) transaction.adopt(base[index]);
      digest = (digest + keyDigest(index, isHole ? HOLE_DIGEST : transaction.takeDigest())) | 0;
    }
    return digest;
  }

  apply(): void {
    const { base, transaction } = this;
    const indexes = this.draft!.changes!.writtenIndexes();
    for (let at = 0; at < indexes.length; at++) {
      const index = indexes[at]!;
      if (this.holes === 0 || index in base) base[index] = transaction.adopted(base[index]);
    }
  }
}

function checkLength(length: number): void {
  if (!Number.isInteger(length) || length < 0 || length > MAX_ARRAY_LENGTH)
    throw new RangeError("Invalid array length");
}

function indexOf(key: string | symbol): number | undefined {
  if (typeof key !== "string" || key.charCodeAt(0) > 0x39) return undefined;
  const index = Number(key) >>> 0;
  return index < MAX_ARRAY_LENGTH && `${index}` === key ? index : undefined;
}
