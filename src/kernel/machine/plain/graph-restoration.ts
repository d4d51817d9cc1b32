/**
 * Restores a machine's state from a snapshot that `graph-format.ts` has written. Each object gets its *guard*, the
 * wrapper that tracks handlers' changes, as soon as it is read. So no long pass over the whole state is needed at the
 * end.
 * @module
 */
import { badMessage } from "../../protocol/codec/bytes.ts";
import { StoredReader } from "../../protocol/codec/stored.ts";
import { readValue } from "../../protocol/codec/values.ts";
import { lengthen, MAX_ARRAY_LENGTH } from "../../util/holes.ts";
import type { ArrayGuard } from "./array-guard.ts";
import { CollectionGuard } from "./collection-guard.ts";
import { FEW_ITEMS, type Fields, isObject, type Kind, kindOf, setField, withoutPrototype } from "./data.ts";
import { ARRAY, ARRAY_WITH_HOLES, LINK, MAP, OBJECT, OBJECT_WITHOUT_PROTOTYPE, SET } from "./graph-format.ts";
import type { Guard } from "./guard.ts";
import { hasHoles, newGuard } from "./guarding.ts";
import { PlainState } from "./plain-state.ts";

/** A container whose contents are being read. */
interface Unfilled {
  readonly guard: Guard;
  readonly kind: Kind;
  /** The number of values to read, including keys. */
  readonly count: number;
  taken: number;
  key: unknown;
}

/** Consumes the values of a snapshot that come after the format name. */
export class GraphRestoration {
  /** All guards in the order in which they were read. A link is an index into this list. */
  readonly #guards: Guard[] = [];
  readonly #path: Unfilled[] = [];
  readonly #keepsHoles: boolean;

  constructor(keepsHoles: boolean) {
    this.#keepsHoles = keepsHoles;
  }

  chunk(slice: unknown): void {
    if (!(slice instanceof Uint8Array)) throw badMessage("a slice of a state's snapshot is malformed");
    for (const reader = new StoredReader(slice); reader.left > 0;) this.#read(reader);
  }

  finish(): PlainState {
    if (this.#guards.length === 0 || this.#path.length > 0) throw badMessage("the snapshot has no whole state");
    return new PlainState(this.#guards[0]!, { keepsKinds: true, keepsHoles: this.#keepsHoles }, true);
  }

  #read(reader: StoredReader): void {
    const tag = reader.u8();
    if (tag === LINK) {
      const guard = this.#guards[reader.varuint()];
      if (guard === undefined) throw badMessage("a link of the snapshot leads to no object");
      guard.isShared = true;
      this.#place(guard);
    } else if (tag === ARRAY) {
      const count = reader.varuint();
      this.#open(new Array(Math.min(count, FEW_ITEMS)), "Array", count);
    } else if (tag === ARRAY_WITH_HOLES && this.#keepsHoles) {
      const [length, count] = [reader.varuint(), reader.varuint()];
      if (count >= length || length > MAX_ARRAY_LENGTH) throw badMessage(`${count} items in ${length} slots`);
      (this.#open(lengthen([], length, count), "Array", 2 * count) as ArrayGuard).holes = length - count;
    } else if (tag === MAP) this.#open(new Map(), "Map", 2 * reader.varuint());
    else if (tag === SET) this.#open(new Set(), "Set", reader.varuint());
    else if (tag === OBJECT) this.#open({}, "Object", 2 * reader.varuint());
    else if (tag === OBJECT_WITHOUT_PROTOTYPE) this.#open(withoutPrototype(), "Object", 2 * reader.varuint());
    else {
      reader.offset--;
      // A depth limit of 0 makes the codec reject containers, which must use the tags above.
      const value = readValue(reader, 0);
      if (isObject(value)) this.#open(value, kindOf(value)!, 0);
      else this.#place(value);
    }
  }

  #open(base: object, kind: Kind, count: number): Guard {
    const guard = newGuard(base, kind, true);
    if (this.#guards.push(guard) > 1) this.#place(guard);
    if (count > 0) this.#path.push({ guard, kind, count, taken: 0, key: undefined });
    return guard;
  }

  #place(value: unknown): void {
    const holder = this.#path.at(-1);
    if (holder === undefined) throw badMessage("the snapshot has more than one state");
    const { guard, kind, key } = holder;
    const index = holder.taken++;
    if (holder.taken === holder.count) this.#path.pop();
    if (hasHoles(guard)) {
      if (index % 2 === 0) holder.key = checkedIndex(value, (key as number | undefined) ?? -1, guard.base.length);
      else guard.base[key as number] = value;
    } else if (kind === "Array") (guard.base as unknown[])[index] = value;
    else if (kind !== "Set" && index % 2 === 0) holder.key = value;
    else if (guard instanceof CollectionGuard) guard.load(kind === "Set" ? value : key, value);
    else if (typeof key === "string") setField(guard.base as Fields, key, value);
    else throw badMessage("a key that is no string");
  }
}

function checkedIndex(index: unknown, previous: number, length: number): number {
  if (typeof index === "number" && Number.isInteger(index) && index > previous && index < length) return index;
  throw badMessage("an index that is out of order, or outside its array");
}
