/**
 * Defines the base class of the *guards* of objects and arrays. A guard wraps one object of a machine's state, and
 * tracks changes so that a failed command can be undone. A user's code sees the object through a `Proxy`, whose traps
 * the guard implements.
 * @module
 */
import { isObject, notPlain } from "./data.ts";
import { GUARD, Guard, guardBehind, INSPECT } from "./guard.ts";

const TWINS_OBJECT = {};
const TWINS_ARRAY: unknown[] = [];

/**
 * Calls `JSON.stringify` on the guards instead of the proxies, which is faster, unless a replacer would see them. A
 * `toJSON` on the proxies would be simpler, but would bypass any proxy that a handler has put around them.
 */
export function stringified(stringify: typeof JSON.stringify, [value, ...more]: unknown[]): unknown {
  return Reflect.apply(stringify, JSON, [typeof more[0] === "function" ? value : asGuards(value), ...more]);
}

function asGuards(value: unknown): unknown {
  const guard = guardBehind(value);
  if (guard !== undefined) return guard;
  if (!Array.isArray(value) || Reflect.get(value, "toJSON") !== undefined) return value;
  const items: unknown[] = [];
  for (let index = 0; index < value.length; index++) {
    const item: unknown = value[index];
    items.push(guardBehind(item) ?? item);
  }
  return items;
}

/**
 * The proxy's target is empty, unless the handler freezes or seals the proxy, as Immer does. The engine then checks
 * each trap's result against the target, so the fields are copied to the target, which is called *fixed*. Freezing
 * cannot be undone, so the guard drops that proxy when the transaction ends.
 */
export abstract class ProxyGuard<Base extends object, Changes> extends Guard<Base, Changes> {
  #proxy: object | undefined;

  constructor(base: Base) {
    super(base);
    // The engine looks the trap up for each read, and finds an own property sooner than an inherited one.
    this.get = (this as ProxyGuard<Base, Changes>).get;
  }

  get shown(): object {
    return (this.#proxy ??= newProxy(this));
  }

  /** Each transaction gets a new proxy. Otherwise a memoized selector would assume that the content is unchanged. */
  protected override open(): void {
    this.#proxy = undefined;
    super.open();
  }

  /** Returns a second proxy. No handler gets it, so it is never frozen. */
  newTwin(): object {
    return new Proxy(Array.isArray(this.base) ? TWINS_ARRAY : TWINS_OBJECT, this);
  }

  /** Implements `GuardLink`. Exposing the guard is safe, because a proxy does not list the key `GUARD`. */
  get guard(): Guard {
    return this;
  }

  abstract get(target: object, key: string | symbol): unknown;

  /** What `get` gives for a key without a value. */
  protected missing(key: string | symbol): unknown {
    return key === GUARD ? this : undefined;
  }

  abstract shallowCopy(): object;

  abstract write(key: string | symbol, value: unknown): void;

  /** Returns whether the field can be deleted. */
  abstract remove(key: string | symbol): boolean;

  abstract describe(target: object, key: string | symbol): PropertyDescriptor | undefined;

  set(target: object, key: string | symbol, value: unknown, receiver: object): boolean {
    // If the receiver only inherits from the proxy, set the field on the receiver, as JavaScript does.
    if (
      receiver !== this.#proxy &&
      Object.prototype.isPrototypeOf.call(this.shown, receiver) &&
      this.transaction.isExact
    )
      return Reflect.set(isFixed(this, target) ? target : Object.create(this.getPrototypeOf()), key, value, receiver);
    if (isFixed(this, target) && !Reflect.set(target, key, value)) return false;
    this.write(key, value);
    return true;
  }

  deleteProperty(target: object, key: string | symbol): boolean {
    return (!isFixed(this, target) || Reflect.deleteProperty(target, key)) && this.remove(key);
  }

  getOwnPropertyDescriptor(target: object, key: string | symbol): PropertyDescriptor | undefined {
    return isFixed(this, target) ? Object.getOwnPropertyDescriptor(target, key) : this.describe(target, key);
  }

  defineProperty(target: object, key: string | symbol, field: PropertyDescriptor): boolean {
    const isTargetFixed = isFixed(this, target);
    const isRestricted = !("value" in field) || field.writable === false || field.configurable === false;
    if ("get" in field || "set" in field || field.enumerable === false || (isRestricted && !isTargetFixed))
      throw notPlain("a getter, or a field that is hidden or read-only");
    if (isTargetFixed && !Reflect.defineProperty(target, key, field)) return false;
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
    if (!Object.isExtensible(target)) return true;
    if (target === TWINS_OBJECT || target === TWINS_ARRAY) return false;
    const draft = this.openDraft();
    this.shape(target);
    Object.defineProperties(target, Object.getOwnPropertyDescriptors(this.shown));
    draft.fixedTarget = target;
    return Reflect.preventExtensions(Object.setPrototypeOf(target, this.getPrototypeOf()));
  }

  /** Called before the fields are copied to the empty target. */
  protected shape(_target: object): void {}

  override release(): void {
    if (this.draft?.fixedTarget !== undefined) this.#proxy = undefined;
    super.release();
  }
}

// These are not private methods, because those would add a hidden field to every guard.
function newProxy(guard: ProxyGuard<object, unknown>): object {
  return new Proxy(Array.isArray(guard.base) ? new ArrayTarget(guard) : new Target(guard), guard);
}

function isFixed({ draft }: Guard, target: object): boolean {
  return draft?.fixedTarget === target;
}

const SHARED_FIELD: PropertyDescriptor = { value: 0, writable: true, enumerable: true, configurable: true };

/**
 * Returns a descriptor for a trap to return. V8 retains all of them until `Object.keys` returns, which would take more
 * memory than the quota counts for a number or a boolean. So such values share one descriptor object.
 */
export function fieldOf(value: unknown): PropertyDescriptor {
  if (isObject(value) || typeof value === "string")
    return { value, writable: true, enumerable: true, configurable: true };
  SHARED_FIELD.value = value;
  return SHARED_FIELD;
}

/** `console.log` looks at a proxy's target, and not through its traps. */
class Target {
  readonly #guard: ProxyGuard<object, unknown>;

  constructor(guard: ProxyGuard<object, unknown>) {
    this.#guard = guard;
  }

  get [INSPECT](): () => object {
    return () => this.#guard.shallowCopy();
  }
}

class ArrayTarget extends Array {
  readonly #guard: ProxyGuard<object, unknown>;

  constructor(guard: ProxyGuard<object, unknown>) {
    super();
    // This frees the slots that a new array reserves.
    this.length = 0;
    this.#guard = guard;
  }

  get [INSPECT](): () => object {
    return () => this.#guard.shallowCopy();
  }
}
