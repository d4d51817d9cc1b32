/**
 * Writes and reads the older snapshot format (feature level 6) for a state with shared objects or cycles. The value
 * codec knows only trees. So objects are numbered in the order of encoding. A repeated object is written as `[number]`,
 * a *link*.
 * @module
 */
import { badMessage } from "../../protocol/codec/bytes.ts";
import { STATE_DEPTH } from "../../protocol/codec/values.ts";
import { fill, isObject, kindOf, notPlain, shellOf } from "./data.ts";
import { Guard } from "./guard.ts";
import { Walk } from "./guarding.ts";
import { LeafGuard } from "./leaf-guard.ts";

/** The first value of a snapshot in this format. The second lists the links' own numbers, and the third is the tree. */
export const ALIASES_FORMAT: string = "aliases 1";

/** Returns the values of the snapshot for a root guard. If no object is shared, that is just `[root]`. */
export function valuesOf(root: object): readonly unknown[] {
  if (!hasAliases(root)) return [root];
  const numbers = new Map<object, number>();
  const links: number[] = [];
  let count = 0;
  const treeOf = (value: unknown, levels: number): unknown => {
    if (!(value instanceof Guard)) return value;
    if (levels === 0) throw notPlain(`more than ${STATE_DEPTH} levels`);
    const first = numbers.get(value);
    const number = count++;
    if (first !== undefined) {
      links.push(number);
      return [first];
    }
    if (value.isShared) numbers.set(value, number);
    if (value instanceof LeafGuard) return value;
    const kind = kindOf(value.base)!;
    return fill(shellOf(value.base, kind), value.base, kind, (child) => treeOf(child, levels - 1));
  };
  return [ALIASES_FORMAT, links, treeOf(root, STATE_DEPTH)];
}

function hasAliases(root: object): boolean {
  for (const walk = new Walk(root); walk.step();) if (walk.repeats !== undefined) return true;
  return false;
}

/** Consumes the values of a snapshot that come after `ALIASES_FORMAT`. */
export class AliasRestoration {
  readonly #values: unknown[] = [];

  chunk(value: unknown): void {
    if (this.#values.push(value) > 2) throw badMessage("the snapshot has more than one state");
  }

  finish(): object {
    const [numbers, tree] = this.#values;
    if (!Array.isArray(numbers) || !isObject(tree)) throw badMessage("the snapshot has no state");
    const links = new Set<unknown>(numbers);
    const objects: object[] = [];
    const linked = (value: unknown): unknown => {
      if (!isObject(value)) return value;
      const kind = kindOf(value)!;
      const isLink = links.has(objects.length);
      const object = isLink ? objects[Number((value as unknown[])[0])] : shellOf(value, kind);
      if (object === undefined) throw badMessage("a link of the snapshot leads to no object");
      objects.push(object);
      return isLink ? object : fill(object, value, kind, linked);
    };
    return linked(tree) as object;
  }
}
