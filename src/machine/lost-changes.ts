/**
 * Finds a row that one run of a handler changed in place, and did not store afterwards.
 * @module
 */
import { encodeShortLived, STATE_DEPTH } from "../protocol/codec/values.ts";
import { fill, isObject, kindOf, shellOf } from "./plain/data.ts";
import type { RowObserver } from "./running-handler.ts";
import { type Key, type Packed, unpack } from "./table-rows.ts";
import { tableNames } from "./table-state.ts";

/** An object that stood for a row, and the row's bytes at that moment. */
interface Use {
  readonly kind: "read" | "write";
  readonly key: Key;
  readonly row: unknown;
  readonly stored: Packed | undefined;
  /** How many uses of any table came before. */
  readonly order: number;
}

export class LostChanges implements RowObserver {
  /** For each table, its uses since it was last cleared, oldest first. */
  readonly #uses: Map<object, Use[]> = new Map();
  /** The last write of each object, to any table. A row that was moved to another key has lost nothing. */
  #lastWrites: Map<unknown, Use> | undefined;
  /** For each object in a row that was read and then stored, the `order` of that write. */
  #storedParts: Map<object, number> | undefined;
  #count = 0;
  #hasObjects = false;

  read(table: object, key: Key, row: unknown, stored: Packed | undefined): void {
    this.#add(table, "read", key, row, stored);
  }

  wrote(table: object, key: Key, row: unknown, stored: Packed | undefined): void {
    const use = this.#add(table, "write", key, row, stored);
    if (isObject(row)) (this.#lastWrites ??= new Map()).set(row, use);
  }

  cleared(table: object): void {
    this.#uses.delete(table);
  }

  #add(table: object, kind: Use["kind"], key: Key, row: unknown, stored: Packed | undefined): Use {
    const use = { kind, key: typeof key === "object" ? key.slice() : key, row, stored, order: this.#count++ };
    if (this.#uses.get(table)?.push(use) === undefined) this.#uses.set(table, [use]);
    this.#hasObjects ||= isObject(row);
    return use;
  }

  /** @throws {TypeError} if a table of this state has lost a change */
  check(state: object): void {
    if (!this.#hasObjects) return;
    for (const [table, uses] of this.#uses) {
      if (!this.#hasLoss(uses)) continue;
      const name = tableNames(state).find((name) => Reflect.get(state, name) === table);
      if (name === undefined) continue;
      throw new TypeError(
        `a row of table "${name}" was changed but not stored, and a row is a copy: call ${name}.set(key, row) after changing it, or change a copy of your own`,
      );
    }
  }

  /** A write settles all earlier uses of its key, so this goes backwards. */
  #hasLoss(uses: readonly Use[]): boolean {
    let written: Set<unknown> | undefined;
    /** A row under a key that was not read, such as an entry of a history, may share objects that go on changing. */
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

  /**
   * A row such as `{ before: account }` holds parts of a row that was read. If that one is stored later, the changes to
   * those parts were meant for it, and are not lost.
   */
  #hasOwnChange(write: Use): boolean {
    const storedParts = (this.#storedParts ??= this.#findStoredParts());
    const isStoredLater = (part: object): boolean => (storedParts.get(part) ?? 0) > write.order;
    const withOldParts = (value: unknown, old: unknown, levels: number): unknown => {
      const kind = isObject(value) ? kindOf(value) : undefined;
      if (!isObject(value) || kind === undefined || levels === 0) return value;
      if (isStoredLater(value)) return old;
      const oldChildren = childrenOf(old).values();
      return fill(shellOf(value, kind), value, kind, (child) =>
        withOldParts(child, oldChildren.next().value, levels - 1),
      );
    };
    if (isStoredLater(write.row as object)) return true;
    return !isStored({ ...write, row: withOldParts(write.row, unpack(write.stored!), STATE_DEPTH) });
  }

  #findStoredParts(): Map<object, number> {
    const parts = new Map<object, number>();
    const add = (value: unknown, order: number): void => {
      if (!isObject(value) || (parts.get(value) ?? 0) >= order) return;
      parts.set(value, order);
      for (const child of childrenOf(value)) add(child, order);
    };
    for (const uses of this.#uses.values())
      for (const { kind, row } of uses) if (kind === "read") add(row, this.#lastWrites?.get(row)?.order ?? 0);
    return parts;
  }
}

/** In the order of `fill`. */
function childrenOf(value: unknown): unknown[] {
  const children: unknown[] = [];
  const kind = isObject(value) ? kindOf(value) : undefined;
  if (kind !== undefined) fill(shellOf(value as object, kind), value as object, kind, (child) => children.push(child));
  return children;
}

function isStored({ row, stored }: Use): boolean {
  let bytes: Uint8Array;
  try {
    bytes = encodeShortLived(row, STATE_DEPTH);
  } catch {
    return false;
  }
  if (bytes.length !== stored?.length) return false;
  for (let at = 0; at < bytes.length; at++)
    if (bytes[at] !== (typeof stored === "string" ? stored.charCodeAt(at) : stored[at])) return false;
  return true;
}

/** The keys of a table have one type, so the text of an array meets no other key. */
function idOf(key: Key): unknown {
  return typeof key === "object" ? JSON.stringify(key.map((part) => `${typeof part} ${part}`)) : key;
}
