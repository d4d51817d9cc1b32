/**
 * The guard of an array. It changes the state's own array and logs how to undo that, so that `shift` and `splice` move
 * the items as fast as ever.
 * @module
 */
import { keyDigest, mixed } from "../../util/digests.ts";
import { ARRAY_METHODS, type Items } from "./array-methods.ts";
import { checkHoles, notPlain } from "./data.ts";
import { type Change, Guard, stored, unwrap } from "./guard.ts";
import { fieldOf, ProxyGuard } from "./proxy-guard.ts";

/** More arguments than this could overflow the stack. */
const MAX_SPREAD = 1024;
const MAX_LENGTH = 2 ** 32 - 1;

interface Splice {
  readonly start: number;
  readonly inserted: number;
  readonly removed: readonly unknown[];
}

interface Changes {
  readonly splices: Splice[];
  /** The present indexes of the items that the handler has stored, possibly repeated. */
  readonly written: number[];
}

export class ArrayGuard extends ProxyGuard<unknown[], Changes> implements Items {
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

  /** Leaves an empty slot, which the commit turns into `undefined`, as a snapshot would. */
  remove(key: string | symbol): boolean {
    const index = indexOf(key);
    if (index === undefined || index >= this.base.length) return key !== "length";
    this.splice(index, 1, [undefined]);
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

  private resize(length: number): void {
    if (!Number.isInteger(length) || length < 0 || length > MAX_LENGTH) throw new RangeError("Invalid array length");
    const old = this.base.length;
    if (length <= old) return void this.splice(length, old - length, []);
    checkHoles(length - old);
    this.splice(old, 0, new Array(length - old));
    // The new slots are empty until the commit.
    this.base.length = old;
    this.base.length = length;
  }

  private toChange(): Changes {
    const draft = this.openDraft();
    if (draft.changes === undefined) this.run.changing(this);
    return (draft.changes ??= { splices: [], written: [] });
  }

  splice(start: number, count: number, items: readonly unknown[]): readonly unknown[] {
    const { base } = this;
    if (items.length === 0 && (count === 0 || start === base.length)) return [];
    const { splices, written } = this.toChange();
    const { length } = base;
    const received = items.map((item) => stored(unwrap(item)));
    const removed = spliced(base, start, count, received);
    const growth = base.length - length;
    splices.push({ start, inserted: items.length, removed });
    if (growth !== 0 && start < length) moveIndexes(written, start, start + removed.length, growth);
    for (let at = 0; at < items.length; at++) written.push(start + at);
    return removed;
  }

  reorder(items: readonly unknown[]): void {
    const { base } = this;
    let written: number[] | undefined;
    for (let index = 0; index < items.length; index++) {
      const item = unwrap(items[index]);
      if (Object.is(base[index], item)) continue;
      if (written === undefined) {
        const changes = this.toChange();
        changes.splices.push({ start: index, inserted: base.length - index, removed: base.slice(index) });
        written = changes.written;
      }
      if (item instanceof Guard) item.fixPlace();
      base[index] = item;
      written.push(index);
    }
  }

  get spliceCount(): number {
    return this.draft?.changes?.splices.length ?? 0;
  }

  override undo(): void {
    for (const { start, inserted, removed } of this.draft!.changes!.splices.reverse())
      spliced(this.base, start, inserted, removed);
  }

  shallowCopy(): object {
    return [...(this.shown as unknown[])];
  }

  toJSON(): unknown {
    return this.base;
  }

  prepare(): Change {
    const { base, run } = this;
    const { splices, written } = this.draft!.changes!;
    const isAscending = written.every((index, at) => at === 0 || index > written[at - 1]!);
    const indexes = isAscending ? written : [...new Set(written)];
    let digest = base.length;
    for (const { start, inserted, removed } of splices)
      if (inserted !== removed.length) digest = mixed(mixed(digest, start), inserted - removed.length);
    const items = indexes.map((index) => {
      const item = run.adopt(base[index]);
      digest = (digest + keyDigest(index, run.takeDigest())) | 0;
      return item;
    });
    const apply = (): void => {
      for (let at = 0; at < indexes.length; at++) base[indexes[at]!] = items[at];
    };
    return { digest, apply };
  }
}

function indexOf(key: string | symbol): number | undefined {
  if (typeof key !== "string" || key.charCodeAt(0) > 0x39) return undefined;
  const index = Number(key) >>> 0;
  return index < MAX_LENGTH && `${index}` === key ? index : undefined;
}

/** Drops the indexes from `start` to before `end`, and moves the later ones. */
function moveIndexes(indexes: number[], start: number, end: number, growth: number): void {
  let kept = 0;
  for (const index of indexes)
    if (index < start || index >= end) indexes[kept++] = index < start ? index : index + growth;
  indexes.length = kept;
}

/** `splice` for any number of items. */
function spliced(array: unknown[], start: number, count: number, items: readonly unknown[]): unknown[] {
  if (start === 0 && count === 1 && items.length === 0) return [array.shift()];
  if (items.length <= MAX_SPREAD) return array.splice(start, count, ...items);
  const tail = array.splice(start + count);
  const removed = array.splice(start);
  for (const part of [items, tail]) for (const item of part) array.push(item);
  return removed;
}
