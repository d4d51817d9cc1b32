/**
 * The draft of an array. It changes the state's own array and logs how to undo that, so that `shift` and `splice` move
 * the items as fast as ever, and no draft is made for an item that only moves.
 * @module
 */
import { keyDigest, mixed } from "../../util/digests.ts";
import { resumable } from "./collection-draft.ts";
import { checkHoles, notPlain } from "./data.ts";
import { type Change, DRAFT, draftOf, fieldOf, ProxyDraft } from "./draft.ts";

/** More arguments than this could overflow the stack. */
const MAX_SPREAD = 1024;
const MAX_LENGTH = 2 ** 32 - 1;

interface Splice {
  readonly start: number;
  readonly inserted: number;
  readonly removed: readonly unknown[];
}

export class ArrayDraft extends ProxyDraft<unknown[]> {
  readonly #splices: Splice[] = [];
  /** The present indexes of the items that the handler has stored, possibly repeated. */
  #written: number[] = [];

  get(_target: object, key: string | symbol): unknown {
    if (key === DRAFT) return this;
    if (key === "length") return this.base.length;
    const index = indexOf(key);
    return index === undefined ? (METHODS.get(key) ?? Reflect.get(this.base, key)) : this.itemAt(index);
  }

  itemAt(index: number): unknown {
    return this.owner.show(this.base[index], this, index);
  }

  write(key: string | symbol, value: unknown): void {
    const index = indexOf(key);
    if (key === "length") this.#resize(Number(value));
    else if (index === undefined) throw notPlain(`the property ${String(key)} of an array`);
    else {
      if (index > this.base.length) this.#resize(index);
      // Engines differ in whether `sort` stores an item that has not moved.
      if (!(index in this.base && Object.is(this.base[index], this.owner.unwrap(value))))
        this.splice(index, 1, [value]);
    }
  }

  /** The commit fills the empty slot, as a snapshot would. */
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

  #resize(length: number): void {
    if (!Number.isInteger(length) || length < 0 || length > MAX_LENGTH) throw new RangeError("Invalid array length");
    const old = this.base.length;
    if (length <= old) return void this.splice(length, old - length, []);
    checkHoles(length - old);
    this.splice(old, 0, new Array(length - old));
    // The new slots are empty until the commit.
    this.base.length = old;
    this.base.length = length;
  }

  /** `start` is within the array or at its end. Returns the removed items, unwrapped. */
  splice(start: number, count: number, items: readonly unknown[]): readonly unknown[] {
    const { base, owner } = this;
    if (items.length === 0 && (count === 0 || start === base.length)) return [];
    owner.changing(this);
    const { length } = base;
    const received = items.map((item) => owner.receive(item));
    const removed = spliced(base, start, count, received);
    const growth = base.length - length;
    this.#splices.push({ start, inserted: items.length, removed });
    if (growth !== 0 && start < length) this.#moveWritten(start, start + removed.length, growth);
    for (let at = 0; at < items.length; at++) this.#written.push(start + at);
    return removed;
  }

  #moveWritten(start: number, end: number, growth: number): void {
    const written = this.#written;
    let kept = 0;
    for (const index of written)
      if (index < start || index >= end) written[kept++] = index < start ? index : index + growth;
    written.length = kept;
  }

  override undo(): void {
    for (const { start, inserted, removed } of this.#splices.splice(0).reverse())
      spliced(this.base, start, inserted, removed);
  }

  shallowCopy(): object {
    return [...(this.shown as unknown[])];
  }

  prepare(): Change {
    const { base, owner } = this;
    const indexes = this.#written.length > 1 ? [...new Set(this.#written)] : this.#written;
    let digest = base.length;
    for (const { start, inserted, removed } of this.#splices)
      if (inserted !== removed.length) digest = mixed(mixed(digest, start), inserted - removed.length);
    const items = indexes.map((index) => {
      const item = owner.adopt(base[index]);
      digest = (digest + keyDigest(index, owner.takeDigest())) | 0;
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

/** `splice` for any number of items. */
function spliced(array: unknown[], start: number, count: number, items: readonly unknown[]): unknown[] {
  if (start === 0 && count === 1 && items.length === 0) return [array.shift()];
  if (items.length <= MAX_SPREAD) return array.splice(start, count, ...items);
  const tail = array.splice(start + count);
  const removed = array.splice(start);
  for (const part of [items, tail]) for (const item of part) array.push(item);
  return removed;
}

type Method = (draft: ArrayDraft, given: unknown[]) => unknown;
type Visit = (item: unknown, index: number, array: object) => unknown;

/** A relative index of `splice`, made absolute. */
function clamped(index: unknown, length: number): number {
  const whole = Math.trunc(Number(index)) || 0;
  return whole < 0 ? Math.max(0, length + whole) : Math.min(whole, length);
}

function take(draft: ArrayDraft, start: number, count: number, items: readonly unknown[] = []): unknown[] {
  return draft.splice(start, count, items).map((item, at) => draft.owner.show(item, draft, start + at));
}

function insert(draft: ArrayDraft, start: number, items: readonly unknown[]): number {
  draft.splice(start, 0, items);
  return draft.base.length;
}

function values(draft: ArrayDraft): IterableIterator<unknown> {
  const indexes = draft.base.keys();
  return resumable(() => {
    const next = indexes.next();
    return next.done === true ? next : { done: false, value: draft.itemAt(next.value) };
  });
}

function searching(name: "includes" | "indexOf" | "lastIndexOf"): [string, Method] {
  return [name, ({ base, owner }, [item, ...from]) => Reflect.apply(base[name], base, [owner.unwrap(item), ...from])];
}

/** The method runs on the state's array, since each access by index through a proxy makes a string of the index. */
function visiting(name: "forEach" | "map" | "some" | "every" | "findIndex"): [string, Method] {
  const method: Method = (draft, [visit, self]) => {
    if (typeof visit !== "function") throw new TypeError(`${name} needs a function`);
    const each: Visit = (_, index) => visit.call(self, draft.itemAt(index), index, draft.shown);
    return Reflect.apply(draft.base[name], draft.base, [each]);
  };
  return [name, method];
}

function replacements(): ReadonlyMap<string | symbol, unknown> {
  const methods: [string | symbol, Method][] = [
    ["push", (draft, items) => insert(draft, draft.base.length, items)],
    ["unshift", (draft, items) => insert(draft, 0, items)],
    ["pop", (draft) => take(draft, clamped(-1, draft.base.length), 1)[0]],
    ["shift", (draft) => take(draft, 0, 1)[0]],
    [
      "splice",
      (draft, given) => {
        const { length } = draft.base;
        const count = given.length === 1 ? length : Math.max(0, Math.trunc(Number(given[1])) || 0);
        return take(draft, clamped(given[0], length), Math.min(count, length), given.slice(2));
      },
    ],
    ["values", values],
    [Symbol.iterator, values],
    ...(["includes", "indexOf", "lastIndexOf"] as const).map(searching),
    ...(["forEach", "map", "some", "every", "findIndex"] as const).map(visiting),
  ];
  const bound = (key: string | symbol, method: Method): unknown =>
    function (this: object, ...given: unknown[]): unknown {
      const draft = draftOf(this);
      return draft instanceof ArrayDraft && !draft.isLocked
        ? method(draft, given)
        : Reflect.apply(Reflect.get([], key), this, given);
    };
  return new Map(methods.map(([key, method]) => [key, bound(key, method)]));
}

const METHODS: ReadonlyMap<string | symbol, unknown> = /* @__PURE__ */ replacements();
