/**
 * A sorted map with constant-time snapshots, for machines whose state is too large to copy in one step.
 *
 * It is a B+ tree with copy-on-write by epochs (Rodeh, "B-trees, Shadowing, and Clones", 2008; also Go's
 * `google/btree`). A snapshot keeps the root and begins a new epoch. A node of an earlier epoch is copied before it is
 * changed. So a write copies only the nodes on its path, each once per snapshot, and an abandoned snapshot needs no
 * clean-up.
 * @module
 */
import { brand } from "./brand.ts";

/** The most keys of a leaf and children of a branch. */
const FULL = 32;

/** A node this small is joined with a neighbour, if both fit into one. */
const SPARSE = FULL / 4;

interface Leaf<Key, Value> {
  readonly kind: "leaf";
  readonly epoch: number;
  keys: Key[];
  values: Value[];
}

/** `bounds[i]` is above every key of `children[i]` and not above any of `children[i + 1]`. */
interface Branch<Key, Value> {
  readonly kind: "branch";
  readonly epoch: number;
  readonly bounds: Key[];
  readonly children: Node<Key, Value>[];
}

type Node<Key, Value> = Leaf<Key, Value> | Branch<Key, Value>;

/** The root of a map. The tree of a `forkOf` copy is immutable as long as that copy is not written. */
export type Tree<Key, Value> = Node<Key, Value>;

/** The new right sibling of a node that was split. */
interface Split<Key, Value> {
  readonly bound: Key;
  readonly node: Node<Key, Value>;
}

/** Orders keys: negative, zero or positive as `a` is before, the same as or after `b`. */
export type Compare<Key> = (a: Key, b: Key) => number;

/**
 * Orders strings by UTF-16 code units, and numbers and bigints by value, which is the same on every engine.
 * @throws {TypeError} for keys without a total order, because lookups would then depend on the tree's shape and differ
 * between replicas. Examples are `undefined`, and mixed types: "10" < "9" < 9.5 < "10".
 */
function byValue<Key>(a: Key, b: Key): number {
  if (typeof a === typeof b) {
    if (a < b) return -1;
    if (a > b) return 1;
    if (a === b && KEY_TYPES.has(typeof a)) return 0;
  }
  throw new TypeError(
    `${String(a)} and ${String(b)} cannot both be keys: all are strings, or all numbers, or all bigints`,
  );
}

const KEY_TYPES: ReadonlySet<string> = new Set(["string", "number", "bigint"]);

/**
 * How many keys are at or before `key`. Strings and numbers each have a copy of this search, because an engine compiles
 * a comparison best when it has seen only one type.
 */
function rankOf<Key>(keys: readonly Key[], key: Key, compare: Compare<Key>): number {
  // Check both ends first, because most maps with a custom comparator are queues, which change at their ends.
  if (keys.length === 0 || compare(keys[keys.length - 1]!, key) <= 0) return keys.length;
  const first = compare(keys[0]!, key);
  if (first >= 0) return first === 0 ? 1 : 0;
  let low = 1;
  for (let high = keys.length - 1; low < high;) {
    const middle = (low + high) >>> 1;
    if (compare(keys[middle]!, key) <= 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function rankOfString(keys: readonly string[], key: string): number {
  let low = 0;
  for (let high = keys.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}

function rankOfNumber(keys: readonly number[], key: number): number {
  let low = 0;
  for (let high = keys.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (keys[middle]! <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** `splice` would also create an array of the removed items. */
function insertAt<Item>(items: Item[], index: number, item: Item): void {
  for (let at = items.push(item) - 1; at > index; at--) items[at] = items[at - 1]!;
  items[index] = item;
}

function removeAt(items: unknown[], index: number): void {
  if (index === 0) return void items.shift();
  for (let at = index + 1; at < items.length; at++) items[at - 1] = items[at];
  items.pop();
}

/** The first entry of `map.entries(from)`, without the cost of a generator for each level of the tree. */
export let firstEntry: <Key, Value>(map: VersionedMap<Key, Value>, from?: Key) => [Key, Value] | undefined;

/** The map must not be empty. */
export function lastKey<Key, Value>(map: VersionedMap<Key, Value>): Key {
  return lastKeyIn(treeOf(map))!;
}

/** A leaf that could not be joined with a neighbour may be empty. */
function lastKeyIn<Key, Value>(node: Node<Key, Value>): Key | undefined {
  if (node.kind === "leaf") return node.keys.at(-1);
  let key: Key | undefined;
  for (let at = node.children.length - 1; key === undefined && at >= 0; at--) key = lastKeyIn(node.children[at]!);
  return key;
}

/** A copy in constant time. The two maps share their nodes, and each copies a node before changing it. */
export let forkOf: <Key, Value>(map: VersionedMap<Key, Value>) => VersionedMap<Key, Value>;

/** Like `set`, but far faster for a key that follows all others. The map must not be recording. */
export let append: <Key, Value>(map: VersionedMap<Key, Value>, key: Key, value: Value) => void;

export let treeOf: <Key, Value>(map: VersionedMap<Key, Value>) => Tree<Key, Value>;

/** Not a private member, because a machine and its node may have loaded different copies of this package. */
const RECORD: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.VersionedMap.record");

/** Whether the value is a `VersionedMap` and nothing more. A subclass or a further field would add further state. */
export function isBareMap(value: unknown): value is VersionedMap<unknown, unknown> {
  if (typeof value !== "object" || value === null || !(RECORD in value)) return false;
  return Object.hasOwn(Object.getPrototypeOf(value) ?? {}, RECORD) && Reflect.ownKeys(value).length === 0;
}

interface Recordable {
  [RECORD](recording: Recording | undefined): void;
}

/** An undo log for some maps, and for the nested maps that are read from them. */
export class Recording {
  readonly #maps: Set<Recordable> = new Set();
  /** The inverse of each change, oldest first. */
  readonly inverses: (() => void)[] = [];

  /** Ignores a value that is not a bare map. */
  include(value: unknown): void {
    if (!isBareMap(value)) return;
    const map = value as unknown as Recordable;
    this.#maps.add(map);
    map[RECORD](this);
  }

  end(outcome: "keep" | "undo"): void {
    for (const map of this.#maps) map[RECORD](undefined);
    if (outcome === "undo") for (const inverse of this.inverses.reverse()) inverse();
  }
}

/**
 * A map in the order of its keys: `get`, `has`, `set`, `delete`, `size`, `clear`, and `entries(from)` in O(log n) each;
 * iteration order depends on the keys alone, so it is the same on a replica that was restored from a snapshot.
 *
 * Never change a stored object in place: `set` a new value instead. A snapshot may still read the old one, and a failed
 * command puts it back.
 *
 * @example
 * ```ts
 * const map = new VersionedMap<string, number>();
 * map.set("a", 1);
 * const then = map.snapshot();
 * map.set("b", 2);
 * console.log([...then]); // [["a", 1]]
 * ```
 */
export class VersionedMap<Key, Value> {
  static {
    brand(VersionedMap, "VersionedMap");
    Object.defineProperty(VersionedMap.prototype, RECORD, {
      value(this: VersionedMap<unknown, unknown>, recording: Recording | undefined): void {
        this.#recording = recording;
      },
    });
    firstEntry = (map, from) => map.#first(map.#root, from);
    append = (map, key, value) => map.#append(key, value);
    treeOf = (map) => map.#root;
    forkOf = <Key, Value>(map: VersionedMap<Key, Value>) => {
      const fork = new VersionedMap<Key, Value>(map.#compare);
      fork.#root = map.#root;
      fork.#size = map.#size;
      fork.#epoch = ++map.#epoch;
      return fork;
    };
  }

  readonly #compare: Compare<Key>;
  #root: Node<Key, Value> = { kind: "leaf", epoch: 0, keys: [], values: [] };
  /** Nodes of this epoch are in no snapshot. */
  #epoch = 0;
  #size = 0;
  /** Counts changes, so that an iterator can detect a concurrent change. */
  #changes = 0;
  #recording: Recording | undefined;

  /** An empty map. By default keys are all strings, by UTF-16 code units, or all numbers or all bigints, by size. */
  constructor(compare: Compare<Key> = byValue) {
    this.#compare = compare;
  }

  /** The number of keys. */
  get size(): number {
    return this.#size;
  }

  /** The value of a key, or `undefined` if the map lacks it. */
  get(key: Key): Value | undefined {
    const leaf = this.#leafOf(key);
    const index = this.#rank(leaf.keys, key) - 1;
    return this.#isAt(leaf, index, key) ? this.#handedOut(leaf.values[index]!) : undefined;
  }

  /** Whether the map has the key. */
  has(key: Key): boolean {
    const leaf = this.#leafOf(key);
    return this.#isAt(leaf, this.#rank(leaf.keys, key) - 1, key);
  }

  /** Sets the value of a key. */
  set(key: Key, value: Value): this {
    // Validates the first key. Later keys are validated when they are compared with others.
    if (this.#size === 0) this.#compare(key, key);
    if (this.#recording !== undefined) this.#recordSet(key);
    this.#changes++;
    const root = this.#owned(this.#root);
    const right = this.#insert(root, key, value, true);
    this.#root = right === undefined ? root : this.#branch([right.bound], [root, right.node]);
    return this;
  }

  #append(key: Key, value: Value): void {
    let node = this.#root;
    while (node.kind === "branch") node = node.children[node.children.length - 1]!;
    const { length } = node.keys;
    const hasPlace = length > 0 && length < FULL && node.epoch === this.#epoch;
    if (!hasPlace || this.#compare(node.keys[length - 1]!, key) >= 0) return void this.set(key, value);
    node.keys.push(key);
    node.values.push(value);
    this.#size++;
    this.#changes++;
  }

  /** Deletes a key, and returns whether the map had it. */
  delete(key: Key): boolean {
    if (this.#recording !== undefined) this.#recordEntry(key);
    let root = (this.#root = this.#owned(this.#root));
    if (!this.#remove(root, key)) return false;
    // Clearing also drops the branches' bounds, so the next key may have another type.
    if (this.#size === 1) {
      this.#empty();
      return true;
    }
    this.#changes++;
    this.#size--;
    while (root.kind === "branch" && root.children.length === 1) root = root.children[0]!;
    this.#root = root;
    return true;
  }

  /** Deletes every key. */
  clear(): void {
    const [root, size] = [this.#root, this.#size];
    this.#recording?.inverses.push(() => {
      this.#root = root;
      this.#size = size;
    });
    this.#empty();
  }

  #empty(): void {
    this.#changes++;
    this.#size = 0;
    this.#root = this.#leaf([], []);
  }

  #handedOut(value: Value): Value {
    this.#recording?.include(value);
    return value;
  }

  #recordSet(key: Key): void {
    if (!this.#recordEntry(key)) this.#recording?.inverses.push(() => this.delete(key));
  }

  /** Records how to put the key's entry back as it is now, and returns whether there is one. */
  #recordEntry(key: Key): boolean {
    const leaf = this.#leafOf(key);
    const index = this.#rank(leaf.keys, key) - 1;
    if (!this.#isAt(leaf, index, key)) return false;
    // Restore the stored key: with a custom comparator, it may be a different value that compares equal to `key`.
    const [storedKey, value] = [leaf.keys[index]!, leaf.values[index]!];
    this.#recording?.inverses.push(() => this.set(storedKey, value));
    return true;
  }

  /**
   * Iterates in order, starting at the first key that is not before `from`.
   * @throws {Error} from `next` if the map changes before the last entry is reached; iterate over a `snapshot` instead
   */
  entries(from?: Key): IterableIterator<[Key, Value]> {
    return this.#iterate("forward", from);
  }

  /** Like `entries`, in descending order, starting at the last key that is not after `from`. */
  reversed(from?: Key): IterableIterator<[Key, Value]> {
    return this.#iterate("backward", from);
  }

  *#iterate(direction: "forward" | "backward", from: Key | undefined): IterableIterator<[Key, Value]> {
    const changes = this.#changes;
    const walk = direction === "forward" ? this.#walk(this.#root, from) : this.#walkBackward(this.#root, from);
    for (let next = walk.next(); next.done !== true;) {
      const entry = next.value;
      // Read ahead before the caller can change the map. What a walk finds after a change depends on past snapshots.
      next = walk.next();
      yield entry;
      if (this.#changes === changes) continue;
      if (next.done === true) return;
      throw new Error("the map was changed during an iteration");
    }
  }

  /** Iterates over all entries, like `entries()`. */
  [Symbol.iterator](): IterableIterator<[Key, Value]> {
    return this.entries();
  }

  /** Iterates in order over the current entries, unaffected by later changes. Any number of snapshots may be open. */
  snapshot(): IterableIterator<[Key, Value]> {
    this.#epoch++;
    return this.#walk(this.#root, undefined);
  }

  *#walk(node: Node<Key, Value>, from: Key | undefined): IterableIterator<[Key, Value]> {
    if (node.kind === "leaf") {
      let index = from === undefined ? 0 : this.#rank(node.keys, from);
      if (from !== undefined && this.#isAt(node, index - 1, from)) index--;
      for (; index < node.keys.length; index++) yield [node.keys[index]!, this.#handedOut(node.values[index]!)];
      return;
    }
    const first = from === undefined ? 0 : this.#rank(node.bounds, from);
    for (let index = first; index < node.children.length; index++) {
      yield* this.#walk(node.children[index]!, index === first ? from : undefined);
    }
  }

  #first(node: Node<Key, Value>, from: Key | undefined): [Key, Value] | undefined {
    let index = from === undefined ? 0 : this.#rank(node.kind === "leaf" ? node.keys : node.bounds, from);
    if (node.kind === "leaf") {
      if (from !== undefined && this.#isAt(node, index - 1, from)) index--;
      return index < node.keys.length ? [node.keys[index]!, node.values[index]!] : undefined;
    }
    let entry: [Key, Value] | undefined;
    while (entry === undefined && index < node.children.length) entry = this.#first(node.children[index++]!, from);
    return entry;
  }

  *#walkBackward(node: Node<Key, Value>, from: Key | undefined): IterableIterator<[Key, Value]> {
    const keys = node.kind === "leaf" ? node.keys : node.bounds;
    const rank = from === undefined ? keys.length : this.#rank(keys, from);
    if (node.kind === "leaf")
      for (let index = rank - 1; index >= 0; index--) yield [keys[index]!, this.#handedOut(node.values[index]!)];
    else for (let index = rank; index >= 0; index--) yield* this.#walkBackward(node.children[index]!, from);
  }

  #leafOf(key: Key): Leaf<Key, Value> {
    let node = this.#root;
    while (node.kind === "branch") node = node.children[this.#rank(node.bounds, key)]!;
    return node;
  }

  /** Returns how many keys are at or before `key`. For a branch's bounds, that is the index of the key's child. */
  #rank(keys: readonly Key[], key: Key): number {
    if (this.#compare === byValue && keys.length > 0) {
      const first = keys[0];
      if (typeof key === "string" && typeof first === "string") return rankOfString(keys as readonly string[], key);
      if (typeof key === "number" && typeof first === "number" && !Number.isNaN(key))
        return rankOfNumber(keys as readonly number[], key);
    }
    return rankOf(keys, key, this.#compare);
  }

  #isAt({ keys }: Leaf<Key, Value>, index: number, key: Key): boolean {
    if (index < 0) return false;
    return this.#compare === byValue ? keys[index] === key : this.#compare(keys[index]!, key) === 0;
  }

  #leaf(keys: Key[], values: Value[]): Leaf<Key, Value> {
    return { kind: "leaf", epoch: this.#epoch, keys, values };
  }

  #branch(bounds: Key[], children: Node<Key, Value>[]): Branch<Key, Value> {
    return { kind: "branch", epoch: this.#epoch, bounds, children };
  }

  /** Returns the node if no snapshot shares it, otherwise a copy that must replace it. */
  #owned(node: Node<Key, Value>): Node<Key, Value> {
    if (node.epoch === this.#epoch) return node;
    if (node.kind === "leaf") return this.#leaf(node.keys.slice(), node.values.slice());
    return this.#branch(node.bounds.slice(), node.children.slice());
  }

  #ownedChild(branch: Branch<Key, Value>, index: number): Node<Key, Value> {
    const child = branch.children[index]!;
    return child.epoch === this.#epoch ? child : (branch.children[index] = this.#owned(child));
  }

  /** Inserts into an owned node. `isLast` says that no node of its level follows it. */
  #insert(node: Node<Key, Value>, key: Key, value: Value, isLast: boolean): Split<Key, Value> | undefined {
    if (node.kind === "leaf") {
      const index = this.#rank(node.keys, key);
      if (this.#isAt(node, index - 1, key)) {
        node.values[index - 1] = value;
        return undefined;
      }
      insertAt(node.keys, index, key);
      insertAt(node.values, index, value);
      this.#size++;
      return node.keys.length > FULL ? this.#splitLeaf(node, isLast && index === FULL) : undefined;
    }
    const index = this.#rank(node.bounds, key);
    const right = this.#insert(this.#ownedChild(node, index), key, value, isLast && index === node.bounds.length);
    if (right === undefined) return undefined;
    node.bounds.splice(index, 0, right.bound);
    node.children.splice(index + 1, 0, right.node);
    return node.children.length > FULL ? this.#splitBranch(node) : undefined;
  }

  /**
   * An append leaves the left leaf full, so ascending inserts, as in a restore, waste no space. Other leaves split
   * evenly, or descending inserts just above a full leaf would each create a new leaf.
   */
  #splitLeaf(leaf: Leaf<Key, Value>, isAppend: boolean): Split<Key, Value> {
    const at = isAppend ? FULL : leaf.keys.length >>> 1;
    const right = this.#leaf(leaf.keys.slice(at), leaf.values.slice(at));
    // Copying drops the spare capacity, and the left half is often never written again.
    leaf.keys = leaf.keys.slice(0, at);
    leaf.values = leaf.values.slice(0, at);
    return { bound: right.keys[0]!, node: right };
  }

  #splitBranch(branch: Branch<Key, Value>): Split<Key, Value> {
    const at = branch.children.length >>> 1;
    const right = this.#branch(branch.bounds.splice(at), branch.children.splice(at));
    return { bound: branch.bounds.pop()!, node: right };
  }

  /** The node must be owned. Returns whether it had the key. */
  #remove(node: Node<Key, Value>, key: Key): boolean {
    if (node.kind === "leaf") {
      const index = this.#rank(node.keys, key) - 1;
      if (!this.#isAt(node, index, key)) return false;
      removeAt(node.keys, index);
      removeAt(node.values, index);
      return true;
    }
    const index = this.#rank(node.bounds, key);
    const child = this.#ownedChild(node, index);
    if (!this.#remove(child, key)) return false;
    if (sizeOf(child) <= SPARSE) this.#join(node, index === 0 ? 0 : index - 1);
    return true;
  }

  /** Joins child `index` and the one after it, if there is one and both fit into one node. */
  #join(branch: Branch<Key, Value>, index: number): void {
    const right = branch.children[index + 1];
    if (right === undefined || sizeOf(branch.children[index]!) + sizeOf(right) > FULL) return;
    const left = this.#ownedChild(branch, index);
    if (left.kind === "leaf" && right.kind === "leaf") {
      left.keys.push(...right.keys);
      left.values.push(...right.values);
    } else if (left.kind === "branch" && right.kind === "branch") {
      left.bounds.push(branch.bounds[index]!, ...right.bounds);
      left.children.push(...right.children);
    }
    branch.bounds.splice(index, 1);
    branch.children.splice(index + 1, 1);
  }
}

function sizeOf(node: Node<unknown, unknown>): number {
  return node.kind === "leaf" ? node.keys.length : node.children.length;
}
