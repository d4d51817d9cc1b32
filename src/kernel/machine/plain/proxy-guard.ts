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
 * Calls `JSON.stringify` so that it walks the guards of its value or of the value's items. A replacer would see those,
 * so with one it walks the proxies. A proxy offers no `toJSON`, which would also skip a handler's own wrapper of it.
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
 * The proxy's target is empty, unless the handler freezes or seals the proxy, as Immer does. The engine then compares
 * each answer with the target, which therefore gets the same fields and decides which changes are allowed. A target
 * cannot be thawed, so the guard drops that proxy when the transaction ends.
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

  /** Each transaction gets another proxy. A memoized selector would take the same one for the same content. */
  protected override open(): void {
    this.#proxy = undefined;
    super.open();
  }

  /** A second proxy, which no handler gets and so none freezes. */
  newTwin(): object {
    return new Proxy(Array.isArray(this.base) ? TWINS_ARRAY : TWINS_OBJECT, this);
  }

  /** A proxy does not list the key `GUARD`, so the guard can be its own link. */
  get guard(): Guard {
    return this;
  }

  abstract get(target: object, key: string | symbol): unknown;

  /** What `get` gives for a key without a value. */
  protected missing(key: string | symbol): unknown {
    return key === GUARD ? this : undefined;
  }

  /** A real container with the same children. */
  abstract shallowCopy(): object;

  abstract write(key: string | symbol, value: unknown): void;

  /** Returns whether the field can be deleted. */
  abstract remove(key: string | symbol): boolean;

  abstract describe(target: object, key: string | symbol): PropertyDescriptor | undefined;

  set(target: object, key: string | symbol, value: unknown, receiver: object): boolean {
    // An object that inherits from the proxy gets the field itself.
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

  /** Prepares the empty target for the fields. */
  protected shape(_target: object): void {}

  override release(): void {
    if (this.draft?.fixedTarget !== undefined) this.#proxy = undefined;
    super.release();
  }
}

// These are no private methods, since a class that has one makes each of its objects a field larger.
function newProxy(guard: ProxyGuard<object, unknown>): object {
  return new Proxy(Array.isArray(guard.base) ? new ArrayTarget(guard) : new Target(guard), guard);
}

function isFixed({ draft }: Guard, target: object): boolean {
  return draft?.fixedTarget === target;
}

const SHARED_FIELD: PropertyDescriptor = { value: 0, writable: true, enumerable: true, configurable: true };

/**
 * Only for a trap's result, which the engine copies. V8 keeps every such result until `Object.keys` returns, and a
 * descriptor is larger than what the quota counts for a number or a flag, so those share one.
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
