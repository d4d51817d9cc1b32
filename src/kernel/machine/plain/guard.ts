/**
 * Lets handlers change a state of ordinary objects in place, and still leaves it unchanged if they throw
 * (docs/internals/machines.md#guards). Each object of such a *plain state* is wrapped in a *guard*, which gives the
 * handler a proxy and records its changes. This file has the base class of all guards.
 *
 * A guard is made when its object is stored, so that the quota counts it. Guards that were made on each read would last
 * until the handler returns, and one loop over a large state would exhaust the heap. A command may also change every
 * object, so a guard's record of changes must stay small.
 *
 * A library such as Immer would not do. It copies every container on the path to a change, so its cost grows with the
 * state.
 * @module
 */
import { StandIn } from "../../protocol/codec/values.ts";
import { keyDigest } from "../../util/digests.ts";
import { isObject } from "./data.ts";

/** What a guard shows answers this key with a `GuardLink`. */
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
  /** The guard of a value that this transaction has read, and any other value as it is. */
  unwrap(value: unknown): unknown;
  /** Has the guard released when the transaction ends. */
  track(guard: Guard): void;
  /** Like `track`, for a date or bytes, whose changes only a comparison finds. */
  watch(leaf: Guard): void;
  /** Called before the first change of a container. */
  changing(guard: Guard): void;
  /** Checks an unwrapped value, and makes what the state keeps for it. @throws if it is not plain data */
  adopt(value: unknown): void;
  /** What the state keeps for a value that has passed `adopt`. */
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
  /** The keys under which a mirror has the transaction's copy of bytes. */
  copiedKeys: Set<unknown> | undefined;
}

const NO_TRANSACTION = -1;
/** Engines keep integers up to this one unboxed. */
const LAST_TRANSACTION = 2 ** 30 - 1;

/** Handlers are synchronous, so at most one runs at a time. */
let transaction: ActiveTransaction | undefined;
let transactionNumber = NO_TRANSACTION;
let lastNumber = 0;

/** A listener of a handler's fault may ask for the gauges, so the last transaction may not have ended yet. */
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
  /** The data, with a guard in place of each object inside it. No handler gets it. */
  base: Base;
  /** Where a handler last read this object. */
  parent: Guard | undefined;
  key: unknown;
  /** The number of the transaction that last read this object. */
  readIn = 0;
  /**
   * False only if a single place has ever referred to this object. Replicas may differ in it, so no result depends on
   * it.
   */
  isShared = false;
  draft: Draft<Changes> | undefined;

  constructor(base: Base) {
    super();
    this.base = base;
  }

  /** What a handler gets. */
  abstract get shown(): object;

  /** Makes a facade ahead of its first use. Returns the work that this took, which is 0 if none was missing. */
  makeShown(): number {
    return 0;
  }

  /** What the facade of a collection holds for this object. It stays true for as long as the guard lives. */
  abstract newTwin(): object;

  /**
   * Checks the transaction's changes, and returns their digest, or `undefined` if there are none. @throws like `adopt`
   */
  abstract prepare(): number | undefined;

  /** Makes the changes that `prepare` has checked. It cannot fail. */
  abstract apply(): void;

  /** Lets `JSON.stringify` walk the guards, which is several times faster than through their proxies. */
  abstract toJSON(): unknown;

  get data(): unknown {
    return this.base;
  }

  /**
   * Whether the running handler has read this object, and has not just kept a reference from an earlier transaction.
   */
  get isOpen(): boolean {
    return this.readIn === transactionNumber;
  }

  /** @throws {TypeError} unless the guard is open */
  get transaction(): ActiveTransaction {
    if (!this.isOpen) throw new TypeError("a part of the state was changed after its handler had returned");
    return transaction!;
  }

  /** What the handler gets for a value that this object has under `key`. */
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

  /**
   * A digest of the path to this object. The first call in a transaction fixes it, so that later reads do not affect
   * it.
   */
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

  /** The running handler has taken its copy of the bytes that this object has under `key`. */
  showsCopy(_bytes: Guard, _key: unknown): void {}

  /** Takes back what a transaction that is not committed has done outside its draft. */
  undo(): void {}

  /** Forgets the transaction. It may be called more than once. */
  release(): void {
    this.draft = undefined;
    // The place of the last read may leave the state while another place refers to the object.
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

/** Call this with each unwrapped value that a handler stores. */
export function stored<Value>(value: Value): Value {
  if (!(value instanceof Guard)) return value;
  value.fixPlace();
  value.isShared = true;
  return value;
}

/** The base class of iterators, which has their helpers on the runtimes that have any. */
export const BaseIterator = /* @__PURE__ */ Object.assign(function BaseIterator() {}, {
  prototype: /* @__PURE__ */ Object.getPrototypeOf(/* @__PURE__ */ Object.getPrototypeOf(/* @__PURE__ */ [].values())),
}) as unknown as new () => Iterable<unknown>;
