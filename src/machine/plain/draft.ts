/**
 * What a handler gets in place of an object of the state (docs/internals/divergence.md#drafts).
 * @module
 */
import { keyDigest } from "../../util/digests.ts";
import { isObject, notPlain } from "./data.ts";

/** What a draft shows answers this key with a `DraftLink`. */
export const DRAFT: unique symbol = /* @__PURE__ */ Symbol("draft");

export interface DraftLink {
  readonly draft: Draft;
}

/** What a draft needs of its transaction. */
export interface Owner {
  /** What a handler sees for a value that lies in `parent` under `key`. */
  show(value: unknown, parent: Draft, key: unknown): unknown;
  /** The state's own object for a draft, and any other value as it is. */
  unwrap(value: unknown): unknown;
  /** Like `unwrap`, for a value that is being stored. */
  receive(value: unknown): unknown;
  /** Called before the first change of a draft. @throws if the handler has returned */
  changing(draft: Draft): void;
  /** What the state keeps for a value of `receive`. @throws if it is not plain data */
  adopt(value: unknown): unknown;
  /** The digest of the values that were adopted since the last call. */
  takeDigest(): number;
}

/** The checked changes of one draft. `apply` cannot fail. */
export interface Change {
  readonly digest: number;
  apply(): void;
}

export abstract class Draft<Base extends object = object> {
  /** The state's own object, which no handler gets. */
  readonly base: Base;
  readonly owner: Owner;
  /** What the handler gets. */
  abstract readonly shown: object;
  /** Where the handler last read this object. */
  parent: Draft | undefined;
  key: unknown;
  isChanged = false;
  #place: number | undefined;

  constructor(base: Base, owner: Owner) {
    this.base = base;
    this.owner = owner;
  }

  /** A digest of the path to this object. It is fixed when first needed, so that later reads do not affect it. */
  get place(): number {
    if (this.#place !== undefined) return this.#place;
    // In a state that contains itself, the path may lead back here.
    this.#place = 0;
    this.#place = keyDigest(isObject(this.key) ? undefined : this.key, this.parent?.place);
    return this.#place;
  }

  /** `undefined` if nothing has changed after all. Changes nothing. @throws like `adopt` */
  abstract prepare(): Change | undefined;

  /** Takes back what was done to `base` itself. */
  undo(): void {}
}

export function draftOf(value: unknown): Draft | undefined {
  const draft = isObject(value) ? (value as { [DRAFT]?: DraftLink })[DRAFT]?.draft : undefined;
  // An object may have a draft as its prototype.
  return draft?.shown === value ? draft : undefined;
}

/**
 * The draft of an object or an array, which is also the handler of its proxy. The proxy's target is empty, unless the
 * handler freezes or seals the draft, as Immer does. The engine then compares each answer with the target, which
 * therefore gets the same fields and decides which changes are allowed. That ends with the run.
 */
export abstract class ProxyDraft<Base extends object> extends Draft<Base> implements ProxyHandler<object> {
  readonly shown: object;
  isLocked = false;

  constructor(base: Base, owner: Owner) {
    super(base, owner);
    this.shown = new Proxy(Array.isArray(base) ? new ArrayTarget(this) : new Target(this), this);
  }

  /** A proxy does not list the key `DRAFT`, so the draft can be its own link. */
  get draft(): Draft {
    return this;
  }

  abstract get(target: object, key: string | symbol): unknown;

  /** A real container with the same children. */
  abstract shallowCopy(): object;

  abstract write(key: string | symbol, value: unknown): void;

  /** Returns whether the field can be deleted. */
  abstract remove(key: string | symbol): boolean;

  abstract describe(target: object, key: string | symbol): PropertyDescriptor | undefined;

  set(target: object, key: string | symbol, value: unknown): boolean {
    if (this.isLocked && !Reflect.set(target, key, value)) return false;
    this.write(key, value);
    return true;
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    return (!this.isLocked || Reflect.deleteProperty(target, key)) && this.remove(key);
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    return this.isLocked ? Object.getOwnPropertyDescriptor(target, key) : this.describe(target, key);
  }

  defineProperty(target: object, key: string | symbol, field: PropertyDescriptor): boolean {
    const isRestricted = !("value" in field) || field.writable === false || field.configurable === false;
    if ("get" in field || "set" in field || field.enumerable === false || (isRestricted && !this.isLocked))
      throw notPlain("a getter, or a field that is hidden or read-only");
    if (this.isLocked && !Reflect.defineProperty(target, key, field)) return false;
    if ("value" in field) this.write(key, field.value);
    return true;
  }

  getPrototypeOf(): object | null {
    return Object.getPrototypeOf(this.base);
  }

  setPrototypeOf(): boolean {
    throw notPlain("an object with a prototype of its own");
  }

  preventExtensions(target: object): boolean {
    if (this.isLocked) return true;
    Object.defineProperties(target, Object.getOwnPropertyDescriptors(this.shown));
    this.isLocked = true;
    return Reflect.preventExtensions(Object.setPrototypeOf(target, this.getPrototypeOf()));
  }
}

export function fieldOf(value: unknown): PropertyDescriptor {
  return { value, writable: true, enumerable: true, configurable: true };
}

export const INSPECT: unique symbol = /* @__PURE__ */ Symbol.for("nodejs.util.inspect.custom");

/** `console.log` looks at a proxy's target, and not through its traps. */
class Target {
  readonly #draft: ProxyDraft<object>;

  constructor(draft: ProxyDraft<object>) {
    this.#draft = draft;
  }

  get [INSPECT](): () => object {
    return () => this.#draft.shallowCopy();
  }
}

class ArrayTarget extends Array {
  readonly #draft: ProxyDraft<object>;

  constructor(draft: ProxyDraft<object>) {
    super();
    this.#draft = draft;
  }

  get [INSPECT](): () => object {
    return () => this.#draft.shallowCopy();
  }
}
