/**
 * Lists the keys that differ between two versions of a `VersionedMap`, which is a copy-on-write B+ tree. It skips the
 * subtrees that they share, so the time depends on the writes between the versions, and not on the map's size.
 * @module
 */
import type { Compare, Tree } from "./versioned-map.ts";

class Cursor<Key, Value> {
  /** A stack of the subtrees that follow the current leaf. */
  readonly rest: Tree<Key, Value>[];
  keys: readonly Key[] = [];
  values: readonly Value[] = [];
  at = 0;

  constructor(tree: Tree<Key, Value>) {
    this.rest = [tree];
  }

  get hasEntry(): boolean {
    return this.at < this.keys.length;
  }

  /** The subtree that must be opened before the next entry is known. */
  get closed(): Tree<Key, Value> | undefined {
    return this.hasEntry ? undefined : this.rest.at(-1);
  }

  open(): void {
    const node = this.rest.pop()!;
    if (node.kind === "branch") return void this.rest.push(...node.children.toReversed());
    this.keys = node.keys;
    this.values = node.values;
    this.at = 0;
  }
}

/**
 * Yields, in order, every key whose values differ, and some whose values do not. A missing value is `undefined`.
 * Neither tree may change meanwhile.
 */
export function* differences<Key, Value>(
  oldTree: Tree<Key, Value>,
  newTree: Tree<Key, Value>,
  compare: Compare<Key>,
): Generator<[Key, Value | undefined, Value | undefined], undefined> {
  const [a, b] = [new Cursor(oldTree), new Cursor(newTree)];
  for (;;) {
    const ofA = a.closed;
    const ofB = b.closed;
    if (ofA !== undefined && ofA === ofB) {
      a.rest.pop();
      b.rest.pop();
    } else if (ofA !== undefined || ofB !== undefined) {
      // Do not open a leaf while the other cursor is at a branch, which may contain the same leaf.
      if (ofA?.kind === "branch" || (ofA !== undefined && ofB?.kind !== "branch")) a.open();
      if (ofB?.kind === "branch" || (ofB !== undefined && ofA?.kind !== "branch")) b.open();
    } else if (a.hasEntry || b.hasEntry) {
      const order = a.hasEntry && b.hasEntry ? compare(a.keys[a.at]!, b.keys[b.at]!) : a.hasEntry ? -1 : 1;
      const key = order < 0 ? a.keys[a.at]! : b.keys[b.at]!;
      yield [key, order <= 0 ? a.values[a.at++] : undefined, order >= 0 ? b.values[b.at++] : undefined];
    } else return;
  }
}
