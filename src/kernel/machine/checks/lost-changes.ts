/**
 * Fails a command whose handler changes a table's row and forgets to store it. A table returns copies of its rows, so
 * without this check the change would be silently lost.
 *
 * This older check sees only the rows that the handler used recently. It remains so that logs of feature level 6 replay
 * unchanged. `RowWatch` replaces it at later levels.
 * @module
 */
import { encodeStored } from "../../protocol/codec/stored.ts";
import { STATE_DEPTH } from "../../protocol/codec/values.ts";
import { type RowObserver, runningHandler } from "../handlers/running-handler.ts";
import { exactShellOf, fill, isObject, kindOf, shellOf } from "../plain/data.ts";
import { type Key, type Packed, unpack } from "../tables/rows.ts";
import { tableNames } from "../tables/table-state.ts";

/**
 * A copy is watched until the handler has used at least this many more bytes of rows. Keeping all copies of a large
 * table would exhaust the heap, on every replica and in every replay. These limits decide what a command does, so they
 * are part of the feature level.
 */
const WATCHED_BYTES = 1 << 20;
const USE_BYTES = 64;
const MAX_UNSTORED_KEYS = 1000;

/** A handler's copy of a row, and the row's stored bytes when that copy was read or written. */
interface StoredRow {
  readonly row: unknown;
  readonly stored: Packed | undefined;
}

interface Use extends StoredRow {
  readonly kind: "read" | "write";
  readonly key: Key;
  /** The position of this use among the handler's uses of all tables. */
  readonly order: number;
}

export class LostChanges implements RowObserver {
  /** For each table, its watched uses since it was last cleared, oldest first. */
  readonly #uses: Map<object, Use[]> = new Map();
  /** For each table, the keys whose copies had been changed, and not stored, when their watch ended. */
  #unstoredKeys: Map<object, Set<unknown>> | undefined;
  /** The changed copies behind `#unstoredKeys`. Storing one later, even under another key, clears its key. */
  #unstoredCopies: WeakMap<object, { readonly keys: Set<unknown>; readonly id: unknown }> | undefined;
  /** The `order` of the first use that `#recentBytes` counts. */
  #recentOrder = 0;
  #recentBytes = 0;
  /** The last write of each object, to any table. A changed row that is stored under another key is not lost. */
  #lastWrites: Map<unknown, Use> | undefined;
  /** For each object in a row that was read and then stored, the `order` of that write. */
  #storedParts: Map<object, number> | undefined;
  #count = 0;
  #hasObjects = false;

  encodable(row: unknown): unknown {
    return row;
  }

  read(table: object, key: Key, row: unknown, stored: Packed | undefined): unknown {
    this.#add(table, "read", key, row, stored);
    return row;
  }

  wrote(table: object, key: Key, row: unknown, stored: Packed | undefined): void {
    const use = this.#add(table, "write", key, row, stored);
    if (!isObject(row)) return;
    (this.#lastWrites ??= new Map()).set(row, use);
    const unstored = this.#unstoredCopies?.get(row);
    unstored?.keys.delete(unstored.id);
  }

  cleared(table: object): void {
    this.#uses.delete(table);
    this.#unstoredKeys?.delete(table);
  }

  #add(table: object, kind: Use["kind"], key: Key, row: unknown, stored: Packed | undefined): Use {
    if (this.#recentBytes >= WATCHED_BYTES) this.#endOldWatches();
    this.#recentBytes += USE_BYTES + (stored?.length ?? 0);
    const use = { kind, key: typeof key === "object" ? key.slice() : key, row, stored, order: this.#count++ };
    if (this.#uses.get(table)?.push(use) === undefined) this.#uses.set(table, [use]);
    this.#hasObjects ||= isObject(row);
    return use;
  }

  /** Drops the older uses. Of those, it remembers only the keys of rows that were changed and not yet stored. */
  #endOldWatches(): void {
    for (const [table, uses] of this.#uses) {
      const firstRecent = uses.findIndex(({ order }) => order >= this.#recentOrder);
      const keys = this.#unstoredKeys?.get(table) ?? new Set();
      (this.#unstoredKeys ??= new Map()).set(table, keys);
      for (const use of uses.splice(0, firstRecent < 0 ? uses.length : firstRecent)) {
        if (use.kind === "write") keys.delete(idOf(use.key));
        else if (
          keys.size < MAX_UNSTORED_KEYS &&
          isObject(use.row) &&
          !this.#lastWrites?.has(use.row) &&
          !isStored(use)
        ) {
          const id = idOf(use.key);
          keys.add(id);
          (this.#unstoredCopies ??= new WeakMap()).set(use.row, { keys, id });
        }
      }
    }
    for (const [row, { order }] of this.#lastWrites ?? []) if (order < this.#recentOrder) this.#lastWrites?.delete(row);
    this.#recentOrder = this.#count;
    this.#recentBytes = 0;
  }

  /** @throws {TypeError} if a table of this state has lost a change */
  check(state: object): void {
    if (!this.#hasObjects) return;
    for (const [table, uses] of this.#uses) {
      const unstored = this.#unstoredKeys?.get(table);
      if (unstored?.size) for (const { kind, key } of uses) if (kind === "write") unstored.delete(idOf(key));
      if (unstored?.size || this.#hasLoss(uses)) refuseLoss(state, table);
    }
  }

  /** True if a change was lost. Iterates backwards, because a write supersedes all earlier uses of its key. */
  #hasLoss(uses: readonly Use[]): boolean {
    let written: Set<unknown> | undefined;
    /** Rows changed after their write. That is a loss only if the key was read: a history entry may share objects. */
    let lostIfRead: Map<unknown, Use> | undefined;
    for (let at = uses.length - 1; at >= 0; at--) {
      const use = uses[at]!;
      const id = written === undefined && use.kind === "read" ? undefined : idOf(use.key);
      const changed = use.kind === "read" ? lostIfRead?.get(id) : undefined;
      if (changed !== undefined && this.#hasOwnChange(changed)) return true;
      if (changed !== undefined) lostIfRead?.delete(id);
      if (written?.has(id)) continue;
      const isChanged = isObject(use.row) && (this.#lastWrites?.get(use.row) ?? use) === use && !isStored(use);
      if (use.kind === "read" && isChanged) return true;
      if (use.kind === "read") continue;
      (written ??= new Set()).add(id);
      if (isChanged) (lostIfRead ??= new Map()).set(id, use);
    }
    return false;
  }

  #hasOwnChange(write: Use): boolean {
    const storedParts = (this.#storedParts ??= this.#findStoredParts());
    return hasOwnChange(write, (part) => (storedParts.get(part) ?? 0) > write.order);
  }

  #findStoredParts(): Map<object, number> {
    const parts = new Map<object, number>();
    for (const uses of this.#uses.values())
      for (const { kind, row } of uses)
        if (kind === "read") addParts(parts, row, this.#lastWrites?.get(row)?.order ?? 0);
    return parts;
  }
}

/** @throws {TypeError} that names the table, unless the state has dropped it */
export function refuseLoss(state: object, table: object): void {
  const name = tableNames(state).find((name) => Reflect.get(state, name) === table);
  if (name === undefined) return;
  throw new TypeError(
    `a row of table "${name}" was changed but not stored, and a row is a copy: call ${name}.set(key, row) after changing it, or change a copy of your own`,
  );
}

/**
 * True if the row has changed since it was stored, ignoring nested objects that were stored again later. For example,
 * `{ before: account }` shares `account`, and a later change to that is not lost if `account` is then stored.
 */
export function hasOwnChange({ row, stored }: StoredRow, isStoredLater: (part: object) => boolean): boolean {
  const withOldParts = (value: unknown, old: unknown, levels: number): unknown => {
    const kind = isObject(value) ? kindOf(value) : undefined;
    if (!isObject(value) || kind === undefined || levels === 0) return value;
    if (isStoredLater(value)) return old;
    const oldChildren = childrenOf(old).values();
    const withOldChild = (child: unknown): unknown => withOldParts(child, oldChildren.next().value, levels - 1);
    return fill(exactShellOf(value, kind), value, kind, withOldChild, runningHandler().keepsHoles);
  };
  if (isStoredLater(row as object)) return true;
  return !isStored({ stored, row: withOldParts(row, unpack(stored!), STATE_DEPTH) });
}

/** Notes for each object in the value the latest time at which it was stored. */
export function addParts(parts: Map<object, number>, value: unknown, storedAt: number): void {
  if (!isObject(value) || (parts.get(value) ?? 0) >= storedAt) return;
  parts.set(value, storedAt);
  for (const child of childrenOf(value)) addParts(parts, child, storedAt);
}

/** Returns the direct children of a value, in the order in which `fill` visits them. */
function childrenOf(value: unknown): unknown[] {
  const children: unknown[] = [];
  const kind = isObject(value) ? kindOf(value) : undefined;
  if (!isObject(value) || kind === undefined) return children;
  fill(shellOf(value, kind), value, kind, (child) => children.push(child), runningHandler().keepsHoles);
  return children;
}

export function isStored({ row, stored }: StoredRow): boolean {
  let bytes: Uint8Array;
  try {
    bytes = encodeStored(row, runningHandler());
  } catch {
    return false;
  }
  if (bytes.length !== stored?.length) return false;
  for (let at = 0; at < bytes.length; at++)
    if (bytes[at] !== (typeof stored === "string" ? stored.charCodeAt(at) : stored[at])) return false;
  return true;
}

/** Returns a primitive that identifies a key. A table's keys have one type, so this cannot collide with a string. */
export function idOf(key: Key): unknown {
  return typeof key === "object" ? JSON.stringify(key.map((part) => `${typeof part} ${part}`)) : key;
}
