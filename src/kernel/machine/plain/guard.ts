/**
 * Lets handlers change a state of ordinary objects in place, and still leaves it unchanged if they throw
 * (docs/internals/machines.md#guards). Each object of such a *plain state* is wrapped in a *guard*, which gives the
 * handler a proxy and records its changes. This file has the base class of all guards.
 *
 * A guard is made when its object is stored, so that the quota counts it. If guards were made on reading, one loop over
 * a large state could exhaust the heap with memory that nothing has counted. A command may also change every object, so
 * a guard's record of changes must stay small.
 *
 * A library such as Immer would not do. It copies every container on the path to a change, so its cost grows with the
 * state.
 * @module
 */
import { StandIn } from "../../protocol/codec/values.ts";
import { keyDigest } from "../../util/digests.ts";
import { isObject } from "./data.ts";

/** Reading this key from a guard's proxy or facade returns a `GuardLink`. */
export const GUARD: unique symbol = /* @__PURE__ */ Symbol("guard");

export const INSPECT: unique symbol = /* @__PURE__ */ Symbol.for("nodejs.util.inspect.custom");

export interface GuardLink {
  readonly guard: Guard;
}

/** What guards need of the running handler's transaction. */
export interface ActiveTransaction {
  /** Whether the rules of feature level 7 apply. */
  readonly isExact: boolean;
  /** Whether an array keeps its holes, as from feature level 8. */
  readonly keepsHoles: boolean;
  /** Returns the guard behind a proxy or copy that this transaction has read. Returns any other value unchanged. */
  unwrap(value: unknown): unknown;
  /** Registers the guard, so that its `release` is called when the transaction ends. */
  track(guard: Guard): void;
  /** Like `track`, for a date or byte array. Its changes are found by comparison at the commit. */
  watch(leaf: Guard): void;
  /** Called before the first change of a container. */
  changing(guard: Guard): void;
  /** Validates an unwrapped value, and makes the guarded copy to be stored. @throws if it is not plain data */
  adopt(value: unknown): void;
  /** Returns the guarded copy that `adopt` made for this value. */
  adopted(value: unknown): unknown;
  /** The digest of the values that were adopted since the last call. */
  takeDigest(): number;
  /** Discards whatever was not committed. */
  end(): void;
}

/** What one transaction has done to a guard. */
export class Draft<Changes> {
  place: number | undefined;
  changes: Changes | undefined;
  /** The target of a proxy that the handler has frozen or sealed. */
  fixedTarget: object | undefined;
  /** The keys at which a map's facade has the handler's temporary copy of a byte array. */
  copiedKeys: Set<unknown> | undefined;
}

const NO_TRANSACTION = -1;
/** Transaction numbers wrap here, because engines store larger integers on the heap. */
const LAST_TRANSACTION = 2 ** 30 - 1;

/** Handlers are synchronous, so at most one runs at a time. */
let transaction: ActiveTransaction | undefined;
let transactionNumber = NO_TRANSACTION;
let lastNumber = 0;

/** Ends any open transaction first. One can be open if a handler's error listener reads the machine's gauges. */
export function beginTransaction(begun: ActiveTransaction): void {
  transaction?.end();
  transaction = begun;
  transactionNumber = lastNumber = (lastNumber % LAST_TRANSACTION) + 1;
}

export function isActive(one: ActiveTransaction): boolean {
  return transaction === one;
}

export function endTransaction(): void {
  transaction = undefined;
  transactionNumber = NO_TRANSACTION;
}

export abstract class Guard<Base = unknown, Changes = unknown> extends StandIn {
  /** The stored data, in which each nested object is replaced by its guard. Handlers never get it directly. */
  base: Base;
  /** The container and the key through which a handler last reached this object. */
  parent: Guard | undefined;
  key: unknown;
  /** The number of the transaction that last read this object. */
  readIn = 0;
  /** True if the state may have several references to this object. It can differ by replica, so affects no result. */
  isShared = false;
  draft: Draft<Changes> | undefined;

  constructor(base: Base) {
    super();
    this.base = base;
  }

  /** The proxy, facade or copy that a handler gets in place of this object. */
  abstract get shown(): object;

  /** Creates a collection's facade in advance. Returns the cost of that, or 0 if there was nothing to create. */
  makeShown(): number {
    return 0;
  }

  /** Returns a *twin*: this object's stand-in among a facade's native entries. It is valid while the guard lives. */
  abstract newTwin(): object;

  /** Validates the changes, and returns their digest, or `undefined` if there are none. @throws like `adopt` */
  abstract prepare(): number | undefined;

  /** Makes the changes that `prepare` has checked. It cannot fail. */
  abstract apply(): void;

  /** Lets `JSON.stringify` walk the guards, which is several times faster than through their proxies. */
  abstract toJSON(): unknown;

  get data(): unknown {
    return this.base;
  }

  /** True if the running handler has read this object. False for a reference saved from an earlier transaction. */
  get isOpen(): boolean {
    return this.readIn === transactionNumber;
  }

  /** @throws {TypeError} unless the guard is open */
  get transaction(): ActiveTransaction {
    if (!this.isOpen) throw new TypeError("a part of the state was changed after its handler had returned");
    return transaction!;
  }

  /** Returns what the handler gets for `value`, the child of this object under `key`. */
  show(value: unknown, key: unknown): unknown {
    if (!(value instanceof Guard)) return value;
    return this.isOpen ? value.read(this, key) : value.shown;
  }

  read(parent: Guard | undefined, key: unknown): object {
    if (this.readIn !== transactionNumber) {
      this.readIn = transactionNumber;
      this.open();
    }
    this.parent = parent;
    this.key = key;
    return this.shown;
  }

  /** Called when a transaction first reads this object. */
  protected open(): void {
    if (this.isShared) transaction!.track(this);
  }

  openDraft(): Draft<Changes> {
    if (this.draft === undefined) this.transaction.track(this);
    return (this.draft ??= new Draft());
  }

  /** The draft of a container that is about to change. @throws {TypeError} if the handler has returned */
  draftToChange(): Draft<Changes> {
    const draft = this.openDraft();
    if (draft.changes === undefined) this.transaction.changing(this);
    return draft;
  }

  /** Returns a digest of this object's path from the root. Cached per transaction, so later reads cannot change it. */
  fixPlace(): number {
    const known = this.draft?.place;
    if (known !== undefined) return known;
    const path: Guard[] = [];
    let outer: Guard | undefined = this;
    for (; outer !== undefined && outer.draft?.place === undefined; outer = outer.parent) {
      // In a state that contains itself, the path may lead back here.
      outer.openDraft().place = 0;
      path.push(outer);
    }
    let place = outer?.draft?.place;
    for (let guard = path.pop(); guard !== undefined; guard = path.pop())
      place = guard.draft!.place = keyDigest(isObject(guard.key) ? undefined : guard.key, place);
    return place!;
  }

  /** Called when the handler has got its copy of the byte array under `key`. */
  showsCopy(_bytes: Guard, _key: unknown): void {}

  /** Reverts the changes that an uncommitted transaction has made in place. */
  undo(): void {}

  /** Forgets the transaction. It may be called more than once. */
  release(): void {
    this.draft = undefined;
    // A shared object may outlive its last parent, and must not keep that parent in memory.
    if (this.isShared) this.parent = this.key = undefined;
  }
}

/** The guard of a proxy or a facade. */
export function guardBehind(value: unknown): Guard | undefined {
  const guard = isObject(value) ? (value as { [GUARD]?: GuardLink })[GUARD]?.guard : undefined;
  // An object may have a proxy as its prototype.
  return guard?.shown === value ? guard : undefined;
}

/** See `ActiveTransaction.unwrap`. */
export function unwrap(value: unknown): unknown {
  return transaction === undefined || !isObject(value) ? value : transaction.unwrap(value);
}

/** Marks an existing object as shared. Call this with each unwrapped value that a handler stores. */
export function stored<Value>(value: Value): Value {
  if (!(value instanceof Guard)) return value;
  value.fixPlace();
  value.isShared = true;
  return value;
}

/** A base class that inherits the iterator helpers, such as `map` and `take`, if the runtime has them. */
export const BaseIterator = /* @__PURE__ */ Object.assign(function BaseIterator() {}, {
  prototype: /* @__PURE__ */ Object.getPrototypeOf(/* @__PURE__ */ Object.getPrototypeOf(/* @__PURE__ */ [].values())),
}) as unknown as new () => Iterable<unknown>;
