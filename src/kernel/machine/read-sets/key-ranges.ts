/**
 * Implements an interval tree that finds the key ranges which contain a given key. A write uses it to find the live
 * queries that have scanned its key. It is a treap, ordered by the ranges' lower ends, and each node knows the highest
 * end below it.
 * @module
 */
import { mixed } from "../../util/digests.ts";
import { compareKeys, type Key } from "../tables/keys.ts";

/** Both ends are inclusive. An `undefined` end is unbounded. */
export interface KeyRange {
  low: Key | undefined;
  high: Key | undefined;
}

export interface RangeNode<Item> extends Readonly<KeyRange> {
  readonly item: Item;
  /** Orders the ranges with equal lower ends. */
  readonly id: number;
  readonly priority: number;
  highest: Key | undefined;
  left: Tree<Item>;
  right: Tree<Item>;
}

type Tree<Item> = RangeNode<Item> | undefined;

export class KeyRanges<Item> {
  #root: Tree<Item>;
  #lastId = 0;

  add({ low, high }: KeyRange, item: Item): RangeNode<Item> {
    const id = ++this.#lastId;
    const priority = mixed(mixed(0, id), 1);
    const node: RangeNode<Item> = { low, high, item, id, priority, highest: high, left: undefined, right: undefined };
    this.#root = inserted(this.#root, node);
    return node;
  }

  /** The node must be in the tree. */
  remove(node: RangeNode<Item>): void {
    this.#root = without(this.#root!, node);
    node.left = node.right = undefined;
  }

  /** The items of the ranges that contain the key; without a key, of all ranges. */
  containing(key?: Key): readonly Item[] {
    const found: Item[] = [];
    collect(this.#root, key, found);
    return found;
  }
}

function collect<Item>(tree: Tree<Item>, key: Key | undefined, found: Item[]): void {
  for (let node = tree; node !== undefined; node = node.right) {
    if (key !== undefined && !reaches(node.highest, key)) return;
    collect(node.left, key, found);
    if (key !== undefined && node.low !== undefined && compareKeys(node.low, key) > 0) return;
    if (key === undefined || reaches(node.high, key)) found.push(node.item);
  }
}

function reaches(high: Key | undefined, key: Key): boolean {
  return high === undefined || compareKeys(high, key) >= 0;
}

function isBefore<Item>(a: RangeNode<Item>, b: RangeNode<Item>): boolean {
  if (a.low === undefined || b.low === undefined) return a.low === b.low ? a.id < b.id : a.low === undefined;
  return (compareKeys(a.low, b.low) || a.id - b.id) < 0;
}

function higher<Item>(high: Key | undefined, child: Tree<Item>): Key | undefined {
  return child !== undefined && high !== undefined && reaches(child.highest, high) ? child.highest : high;
}

function updated<Item>(node: RangeNode<Item>): RangeNode<Item> {
  node.highest = higher(higher(node.high, node.left), node.right);
  return node;
}

function inserted<Item>(tree: Tree<Item>, node: RangeNode<Item>): RangeNode<Item> {
  if (tree === undefined) return node;
  const near = isBefore(node, tree) ? "left" : "right";
  const far = near === "left" ? "right" : "left";
  const child = (tree[near] = inserted(tree[near], node));
  if (child.priority <= tree.priority) return updated(tree);
  tree[near] = child[far];
  child[far] = updated(tree);
  return updated(child);
}

function without<Item>(tree: RangeNode<Item>, node: RangeNode<Item>): Tree<Item> {
  if (tree === node) return joined(tree.left, tree.right);
  if (isBefore(node, tree)) tree.left = without(tree.left!, node);
  else tree.right = without(tree.right!, node);
  return updated(tree);
}

function joined<Item>(left: Tree<Item>, right: Tree<Item>): Tree<Item> {
  if (left === undefined || right === undefined) return left ?? right;
  if (left.priority > right.priority) {
    left.right = joined(left.right, right);
    return updated(left);
  }
  right.left = joined(left, right.left);
  return updated(right);
}
