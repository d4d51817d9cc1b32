/**
 * What a handler gets in place of an object of the state (docs/internals/divergence.md#drafts).
 * @module
 */
import { keyDigest } from "../../util/digests.ts";
import { isObject, notPlain } from "./data.ts";

/** A draft's proxy answers this key with the draft. */
export const DRAFT: unique symbol = /* @__PURE__ */ Symbol("draft");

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
  const draft = isObject(value) ? (value as { [DRAFT]?: Draft })[DRAFT] : undefined;
  // An object may have a draft as its prototype.
  return draft?.shown === value ? draft : undefined;
}

/** The draft of a container, which is also the handler of its proxy. */
export abstract class ProxyDraft<Base extends object> extends Draft<Base> implements ProxyHandler<object> {
  readonly shown: object;

  constructor(base: Base, owner: Owner) {
    super(base, owner);
    this.shown = new Proxy(Array.isArray(base) ? ARRAY_TARGET : TARGET, this);
  }

  abstract get(target: object, key: string | symbol): unknown;

  /** A real container with the same children. */
  abstract shallowCopy(): object;

  set(_target: object, key: string | symbol, _value: unknown): boolean {
    throw notPlain(`the property ${String(key)} of a Map, a Set or an array`);
  }

  has(_target: object, key: string | symbol): boolean {
    return key in this.base;
  }

  ownKeys(): (string | symbol)[] {
    return Reflect.ownKeys(this.base);
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    return Object.hasOwn(this.base, key) ? fieldOf(this.get(target, key)) : undefined;
  }

  deleteProperty(_target: object, _key: string | symbol): boolean {
    return true;
  }

  defineProperty(target: object, key: string | symbol, field: PropertyDescriptor): boolean {
    if (!("value" in field) || [field.writable, field.enumerable, field.configurable].includes(false))
      throw notPlain("a getter, or a field that is hidden or read-only");
    return this.set(target, key, field.value);
  }

  getPrototypeOf(): object | null {
    return Object.getPrototypeOf(this.base);
  }

  setPrototypeOf(): boolean {
    throw notPlain("an object with a prototype of its own");
  }

  preventExtensions(): boolean {
    throw notPlain("a frozen or sealed object");
  }
}

export function fieldOf(value: unknown): PropertyDescriptor {
  return { value, writable: true, enumerable: true, configurable: true };
}

export const INSPECT: unique symbol = /* @__PURE__ */ Symbol.for("nodejs.util.inspect.custom");

function inspected(this: object): object {
  return (draftOf(this) as ProxyDraft<object> | undefined)?.shallowCopy() ?? {};
}

/** `console.log` looks at a proxy's target, and not through its traps. */
const TARGET: object = { [INSPECT]: inspected };
const ARRAY_TARGET: object = /* @__PURE__ */ Object.assign([], TARGET);
