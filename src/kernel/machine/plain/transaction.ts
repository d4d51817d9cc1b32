/**
 * Makes one execution of a handler atomic, for a state of ordinary objects (docs/internals/machines.md#guards). Each
 * object has a *guard*, which records the handler's changes, and the transaction commits or undoes them all. Objects
 * that the handler stores are copied, so it cannot change them afterwards.
 * @module
 */
import { lossOf } from "../../protocol/codec/stored.ts";
import { encodeShortLived, STATE_DEPTH } from "../../protocol/codec/values.ts";
import { isBuffer } from "../../util/buffers.ts";
import { keyDigest, mixed } from "../../util/digests.ts";
import { MAX_KEPT_HOLES } from "../../util/holes.ts";
import { ArrayGuard } from "./array-guard.ts";
import { CollectionGuard } from "./collection-guard.ts";
import { checkHoles, deepCopy, exactShellOf, fill, isObject, type Kind, kindOf, notPlain, shellOf } from "./data.ts";
import {
  type ActiveTransaction,
  beginTransaction,
  endTransaction,
  Guard,
  guardBehind,
  isActive,
  stored,
} from "./guard.ts";
import { newGuard } from "./guarding.ts";
import { type Leaf, leafDigest } from "./leaf-guard.ts";
import type { PlainState } from "./plain-state.ts";

export class Transaction implements ActiveTransaction {
  /** The state for the handler. */
  readonly state: object;
  readonly isExact: boolean;
  readonly keepsHoles: boolean;
  /** The guards to release at the end, apart from those in `#leaves`. */
  readonly #tracked: Guard[] = [];
  /** The containers with changes that are not committed. */
  readonly #changed: Guard[] = [];
  /** The dates and bytes that the handler has read. */
  readonly #leaves: Guard[] = [];
  /** Maps the handler's copy of a date or byte array to its guard. Filled lazily from `#leaves`. */
  #leavesByCopy: Map<object, Guard> | undefined;
  /** The guard for each new object that the handler stored. It wraps a copy, as the handler may keep the original. */
  #adopted: Map<object, Guard> | undefined;
  /** Deferred copying of objects that are nested too deeply for recursion. */
  #postponed: (() => void)[] | undefined;
  #digest = 0;
  readonly #root: object;
  /** Whether the handler has stored `NaN` or an invalid date. */
  #hasNaN = false;

  constructor(state: PlainState) {
    const { root } = state;
    this.#root = root;
    this.isExact = state.isExact;
    this.keepsHoles = state.keepsHoles;
    beginTransaction(this);
    this.state = root instanceof Guard ? root.read(undefined, undefined) : root;
  }

  track(guard: Guard): void {
    this.#tracked.push(guard);
  }

  watch(leaf: Guard): void {
    this.#leaves.push(leaf);
  }

  changing(guard: Guard): void {
    guard.fixPlace();
    this.#changed.push(guard);
  }

  /** A proxy saved from an earlier transaction is not unwrapped, so it is copied like a new object. */
  unwrap(value: unknown): unknown {
    const guard = guardBehind(value) ?? (this.#leaves.length > 0 ? this.#leafBehind(value) : undefined);
    return guard?.isOpen ? guard : value;
  }

  #leafBehind(value: unknown): Guard | undefined {
    const kind = isObject(value) ? kindOf(value) : undefined;
    if (kind !== "Date" && kind !== "Bytes") return undefined;
    const byCopy = (this.#leavesByCopy ??= new Map());
    for (const leaf of this.#leaves.slice(byCopy.size)) byCopy.set(leaf.shown, leaf);
    return byCopy.get(value);
  }

  /** Replaces a result's proxies with their guards, which encode faster. Only possible while nothing has changed. */
  encodable(result: unknown): unknown {
    if (this.#changed.length > 0 || this.#leaves.length > 0) return result;
    const value = this.unwrap(result);
    const listsProxies = Array.isArray(value) && guardBehind(value[0]) !== undefined;
    // Skip an array that may be sparse, because `map` takes time for every slot.
    return listsProxies && !value.includes(undefined) ? value.map((item) => this.unwrap(item)) : value;
  }

  adopt(value: unknown): void {
    if (value instanceof Guard) this.#adoptGuard(value);
    else this.#copy(value, STATE_DEPTH);
    for (let fillNext = this.#postponed?.pop(); fillNext !== undefined; fillNext = this.#postponed?.pop()) fillNext();
  }

  adopted(value: unknown): unknown {
    if (!isObject(value) || value instanceof Guard) return value;
    return this.#adopted?.get(value) ?? this.unwrap(value);
  }

  #adoptGuard(guard: Guard): Guard {
    this.#digest = mixed(this.#digest, guard.fixPlace());
    return guard;
  }

  #copy(value: unknown, levels: number): unknown {
    if (!isObject(value)) {
      if (typeof value === "function" || typeof value === "symbol") throw notPlain(`a ${typeof value}`);
      // This throws if the bigint is too large to encode.
      if (typeof value === "bigint") encodeShortLived(value);
      if (Number.isNaN(value)) this.#hasNaN = true;
      this.#digest = keyDigest(value, this.#digest);
      return value;
    }
    const own = this.unwrap(value);
    if (own !== value) return this.#adoptGuard(stored(own as Guard));
    const known = this.#adopted?.get(value);
    if (known === undefined) return this.#copyObject(value, levels);
    this.#digest = mixed(this.#digest, 1);
    known.isShared = true;
    return known;
  }

  #copyObject(value: object, levels: number): Guard {
    const isExact = this.isExact;
    const kind = kindOf(value);
    if (kind === undefined) throw notPlain("an instance of a class");
    if (levels === 0 && !isExact) throw notPlain(`more than ${STATE_DEPTH} levels`);
    const loss = isExact ? lossOf(value) : undefined;
    if (loss !== undefined) throw notPlain(loss);
    const shell = (isExact ? exactShellOf : shellOf)(value, kind);
    if (kind === "Date" && Number.isNaN(Number(shell))) this.#hasNaN = true;
    const guard = newGuard(shell, kind, isExact);
    (this.#adopted ??= new Map()).set(value, guard);
    if (levels > 0) this.#fill(guard, shell, value, kind, levels);
    else (this.#postponed ??= []).push(() => this.#fill(guard, shell, value, kind, STATE_DEPTH));
    return guard;
  }

  #fill(guard: Guard, shell: object, value: object, kind: Kind, levels: number): void {
    const isExact = this.isExact;
    const copyChild = (child: unknown, key?: string | number): unknown => {
      if (typeof key === "string" && Object.getOwnPropertyDescriptor(value, key)?.get)
        throw notPlain(`the getter "${key}"`);
      if (key !== undefined) this.#digest = keyDigest(key, this.#digest);
      return this.#copy(child, levels - 1);
    };
    fill(shell, value, kind, copyChild, this.keepsHoles);
    if (this.keepsHoles && guard instanceof ArrayGuard && guard.countHoles() > 0) {
      checkHoles(guard.holes, MAX_KEPT_HOLES);
      this.#digest = mixed(this.#digest, guard.holes);
    }
    if (isExact && guard instanceof CollectionGuard) guard.mirror();
    this.#digest = mixed(this.#digest, kind === "Date" || kind === "Bytes" ? leafDigest(shell as Leaf) : kind.length);
    const hasOwnKind = kind === "Bytes" ? isBuffer(shell) : Object.getPrototypeOf(shell) === null;
    if (hasOwnKind || (isExact && kind === "Set")) this.#digest = mixed(this.#digest, -1);
  }

  takeDigest(): number {
    const digest = this.#digest;
    this.#digest = 0;
    return digest;
  }

  /**
   * Returns a digest of what was written. If that includes `NaN`, `checkNaN` is first called for each changed object.
   * @throws if a snapshot could not store the changes, or if `checkNaN` throws, and then commits nothing
   */
  commit(checkNaN?: (guard: Guard, root: object, isNew: (value: object) => boolean) => void): number {
    if (!isActive(this)) throw new TypeError("a handler must not call into its node");
    const prepared: Guard[] = [];
    let digest = 0;
    for (const guard of this.#leaves.length === 0 ? this.#changed : this.#changed.concat(this.#leaves)) {
      const ofChanges = guard.prepare();
      if (ofChanges === undefined) continue;
      prepared.push(guard);
      digest = (digest + mixed(mixed(guard.fixPlace(), 0), ofChanges)) | 0;
    }
    if (this.#hasNaN && checkNaN !== undefined)
      for (const guard of prepared) checkNaN(guard, this.#root, (value) => this.#adopted?.has(value) === true);
    for (const guard of prepared) guard.apply();
    this.#changed.length = 0;
    return digest;
  }

  end(): void {
    if (!isActive(this)) return;
    endTransaction();
    for (const guard of this.#changed) guard.undo();
    for (const guard of this.#tracked) guard.release();
    for (const leaf of this.#leaves) leaf.release();
  }
}

/** Copies a value without its proxies, which `structuredClone` rejects. Instances lose their class, as in a clone. */
export function withoutProxies(value: unknown, keepsHoles: boolean): unknown {
  return deepCopy(value, {
    keepsHoles,
    kindOf: (object) => {
      const kind =
        kindOf(object) ?? (Object.prototype.toString.call(object) === "[object Object]" ? "Object" : undefined);
      return kind === "Date" || kind === "Bytes" ? undefined : kind;
    },
  });
}
