/**
 * Implements the *guard* of a `Map` or a `Set` in a machine's state. The guard records a handler's changes, so that a
 * failed command can be undone. Lodash and `node:util` would take a proxy for an empty object. So the handler gets a
 * *facade*: a real collection with overridden methods.
 *
 * Native code, such as Bun's deep comparison, bypasses those methods and reads the facade's own entries. From feature
 * level 7, the facade therefore has a copy of all entries, the *mirror*. At earlier levels, such a read throws instead
 * of finding the facade empty.
 * @module
 */
import { isObject } from "./data.ts";
import { Entries, MAPS, prepareEntries, SETS, type Storage } from "./entries.ts";
import { type Collection, newFacade, rawValueAt } from "./facade.ts";
import { Guard, stored, unwrap } from "./guard.ts";

/** Undoing a delete moves the entry to the mirror's end. Up to this size, the mirror is rebuilt in order instead. */
const MAX_REORDERED = 4096;
const FACADE_WORK = 512;

function refuse(): never {
  throw new TypeError("a native function cannot read a Map or a Set of the state; pass it a structuredClone");
}

const REFUSING: ProxyHandler<object> = { get: refuse, ownKeys: refuse, getPrototypeOf: refuse };

/** Caches the twin (see `Guard.newTwin`) of each object key, because the mirror looks up keys by identity. */
const twinsOfKeys: WeakMap<Guard, object> = /* @__PURE__ */ new WeakMap();

function twinOfKey(key: unknown): unknown {
  if (!(key instanceof Guard)) return key;
  return twinsOfKeys.get(key) ?? twinsOfKeys.set(key, key.newTwin()).get(key);
}

export class CollectionGuard extends Guard<Collection, Entries<Collection>> {
  readonly isMap: boolean = this.base instanceof Map;
  #facade: Collection | undefined;
  #isMirrored: boolean;
  /** True if the facade is dropped when the handler returns. */
  #isLent = false;

  /** With `isMirrored`, the mirror starts empty, and the caller must fill it. */
  constructor(base: Collection, isMirrored: boolean) {
    super(base);
    this.#isMirrored = isMirrored;
  }

  get shown(): Collection {
    if (this.#facade !== undefined) return this.#facade;
    this.#facade = newFacade(this);
    if (!this.#isMirrored) {
      // Each facade needs its own placeholder, or a native deep comparison would find all facades equal.
      const unreadable = new Proxy(REFUSING, REFUSING);
      this.putInFacade(unreadable, unreadable);
    }
    return this.#facade;
  }

  /**
   * At feature level 6, each transaction gets a new facade, unless the collection is the state or a top-level field. A
   * mirrored facade is reused, because filling a new mirror takes linear time.
   *
   * If there was no facade before, the new one is dropped afterwards: a state over the quota has no memory for all.
   */
  override read(parent: Guard | undefined, key: unknown): object {
    if (!this.#isMirrored && !this.isOpen && parent?.parent !== undefined) {
      this.#isLent = this.#facade === undefined;
      if (this.#isLent) parent.transaction.track(this);
      this.#facade = undefined;
    }
    return super.read(parent, key);
  }

  override makeShown(): number {
    return this.#facade === undefined && this.shown ? FACADE_WORK : 0;
  }

  newTwin(): object {
    return this.shown;
  }

  /** Makes the facade a mirror of the base. */
  mirror(): void {
    // Delete the placeholder instead of calling `clear`, whose allocation would dominate for a small collection.
    const unreadable = this.#isMirrored ? undefined : this.firstInFacade();
    if (this.#isMirrored) this.clearMirror();
    this.#isMirrored = true;
    this.base.forEach((value, key) => void this.reflect(key, value));
    if (unreadable !== undefined) (this.isMap ? Map : Set).prototype.delete.call(this.shown, unreadable);
  }

  private firstInFacade(): unknown {
    return (this.isMap ? Map : Set).prototype.keys.call(this.shown).next().value;
  }

  private reflect(key: unknown, value: unknown): void {
    this.putInFacade(twinOfKey(key), this.isMap && value instanceof Guard ? value.newTwin() : value);
  }

  private putInFacade(key: unknown, value: unknown): void {
    if (this.isMap) Map.prototype.set.call(this.shown, key, value);
    else Set.prototype.add.call(this.shown, key);
  }

  private unreflect(key: unknown): void {
    (this.isMap ? Map : Set).prototype.delete.call(this.shown, twinOfKey(key));
  }

  private clearMirror(): void {
    (this.isMap ? Map : Set).prototype.clear.call(this.shown);
  }

  /** Adds an entry of a snapshot. */
  load(key: unknown, value: unknown): void {
    this.storage.set(this.base, key, value);
    this.reflect(key, value);
  }

  private get storage(): Storage<Collection> {
    return this.isMap ? MAPS : SETS;
  }

  private toChange(): Entries<Collection> {
    return (this.draftToChange().changes ??= new Entries(this.base, this.storage));
  }

  set(key: unknown, value: unknown): void {
    const ownKey = stored(unwrap(key));
    const ownValue = stored(unwrap(value));
    this.toChange().set(ownKey, ownValue);
    if (!this.#isMirrored) return;
    this.reflect(ownKey, ownValue);
    if (ownValue instanceof Guard && ownValue.base instanceof Uint8Array) this.showsCopy(ownValue, ownKey);
  }

  /** Puts the handler's copy of a byte array into the mirror, since the stored array changes only at the commit. */
  override showsCopy(bytes: Guard, key: unknown): void {
    if (!this.#isMirrored || !this.isMap || rawValueAt(this, key) !== bytes) return;
    (this.openDraft().copiedKeys ??= new Set()).add(key);
    this.putInFacade(twinOfKey(key), bytes.shown);
  }

  delete(key: unknown): boolean {
    const ownKey = unwrap(key);
    const wasPresent = this.toChange().delete(ownKey);
    if (wasPresent && this.#isMirrored) this.unreflect(ownKey);
    return wasPresent;
  }

  clear(): void {
    this.toChange().clear();
    if (this.#isMirrored) this.clearMirror();
  }

  /** An application may have given the prototype a `toJSON`. */
  toJSON(key?: string): unknown {
    const facade: Collection & { toJSON?: unknown } = this.shown;
    return typeof facade.toJSON === "function" ? facade.toJSON(key) : {};
  }

  prepare(): number | undefined {
    return prepareEntries(this, this.storage, this.draft!.changes!);
  }

  apply(): void {
    const entries = this.draft!.changes!;
    if (!this.#isMirrored) return entries.apply(this.transaction);
    // The commit replaces a new object key with its copy, so all appended entries are re-added to preserve the order.
    let hasObjectKey = false;
    entries.forEachAppended((_value, key) => (hasObjectKey ||= isObject(key)));
    if (hasObjectKey) for (const key of entries.appendedKeys()) this.unreflect(key);
    entries.apply(this.transaction, (key, value) => this.reflect(key, value));
  }

  override undo(): void {
    if (!this.#isMirrored) return;
    const entries = this.draft!.changes!;
    if (entries.isCleared || (entries.hasDeletions && this.base.size <= MAX_REORDERED)) return this.mirror();
    for (const key of entries.appendedKeys()) this.unreflect(key);
    for (const key of entries.replacedKeys()) this.reflect(key, (this.base as Map<unknown, unknown>).get?.(key));
  }

  override release(): void {
    const base = this.base as Map<unknown, unknown>;
    this.draft?.copiedKeys?.forEach((key) => void (base.has(key) && this.reflect(key, base.get(key))));
    if (this.#isLent) this.#facade = undefined;
    this.#isLent = false;
    super.release();
  }
}
