/**
 * A job's stream: a list of batches of values, outside the heap (docs/internals/jobs.md#streams). A step that has been
 * recorded ends with an empty batch, its seal. The batches of any other step can still be taken back.
 * @module
 */
import { decodeFirstItems, decodeValue, encodeShortLived } from "../../../../kernel/protocol/codec/values.ts";
import { fingerprintOf } from "../../../../kernel/protocol/fingerprint.ts";
import type { Parts } from "../part-calls.ts";
import { partsMemory } from "../quota/lists.ts";
import type { LargeValues } from "../state/large-values.ts";
import type { StreamRef } from "../state/rows.ts";
import type { Journals } from "./journals.ts";

/** A place between two batches: how many values precede it, and a hash of the writes that have led there. */
export interface Mark {
  readonly count: number;
  readonly tag: string;
}

/** Values that were written together. */
export interface Batch {
  readonly step: string;
  readonly size: number;
  /** An encoded array, which no command decodes. */
  readonly values?: Uint8Array | undefined;
  /** From version 8, in place of `values`: one large value, without an array around it. */
  readonly parts?: Parts | undefined;
  readonly buffers?: string | undefined;
}

/** The mark is the batch's end. `first` is the index of the step's first batch, and `sent` its values so far. */
interface Head extends Mark, Pick<Batch, "step" | "size"> {
  readonly first: number;
  readonly sent: number;
}

type Stored = [string, number, number, string, number, number, Batch["values"], Batch["buffers"], Parts?];

const HEAD_ITEMS = 6;
const START: Mark = { count: 0, tag: "0" };

/** After a change, the caller must write `ref` into its job within the same log entry. */
export class Stream {
  readonly #store: Journals;
  readonly #largeValues: LargeValues;
  #ref: StreamRef | undefined;

  constructor(tables: { readonly journals: Journals; readonly largeValues: LargeValues }, ref: StreamRef | undefined) {
    this.#store = tables.journals;
    this.#largeValues = tables.largeValues;
    this.#ref = ref;
  }

  get ref(): StreamRef | undefined {
    return this.length === 0 ? undefined : this.#ref;
  }

  get length(): number {
    return this.#ref?.length ?? 0;
  }

  /** How many batches follow the mark `settled`. Taking values back may touch them all. */
  get unsettledBatches(): number {
    return this.length - (this.#ref?.settled ?? 0);
  }

  /** Only a fresh start takes back what precedes this mark. */
  get settled(): Mark {
    return this.markBefore(this.#ref?.settled ?? 0);
  }

  /** How many values a step has that can still be taken back. */
  openCountOf(step: string): number {
    return this.#lastOpenOf(step)?.sent ?? 0;
  }

  markBefore(index: number): Mark {
    const { count, tag } = index === 0 ? START : this.#head(index - 1);
    return { count, tag };
  }

  /** The index of the first values after a mark, or `undefined` if the stream does not pass through it. */
  indexAfter({ count, tag }: Mark): number | undefined {
    let [low, high] = [0, this.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#head(middle).count > count) high = middle;
      else low = middle + 1;
    }
    const found = this.markBefore(low);
    return found.count === count && found.tag === tag ? low : undefined;
  }

  batch(index: number): Batch & Mark {
    const stored = decodeValue(this.#store.view(this.#ref!, index)) as Stored;
    const [step, size, count, tag, , , values, buffers, parts] = stored;
    return { step, size, count, tag, values, buffers, ...(parts && { parts }) };
  }

  /** The batches of a recorded step, after its first values. */
  *batchesOf(step: string, skipped: number): Generator<Batch> {
    const seal = this.#store.find(this.#ref, step)!;
    for (let index = this.#head(seal).first; index < seal; index++) {
      const head = this.#head(index);
      if (head.step === step && head.sent > skipped) yield this.batch(index);
    }
  }

  /** `stamp` tells this write from any other, also from those of a cluster with the same past. */
  append({ step, size, values, parts, buffers }: Batch, stamp: unknown): void {
    const end = this.markBefore(this.length);
    const { first = this.length, sent = 0 } = this.#lastOpenOf(step) ?? {};
    const tag = size === 0 ? end.tag : hashOf([end.tag, stamp]);
    const stored: Stored = [step, size, end.count + size, tag, first, sent + size, values, buffers];
    if (parts !== undefined) stored.push(parts);
    const old = this.ref;
    const { settled = 0, partBytes } = old ?? {};
    this.#ref = {
      ...this.#store.append(old, encodeShortLived(stored), step),
      settled,
      ...(partBytes && { partBytes }),
    };
    if (parts === undefined) return;
    this.#largeValues.addToJournal(parts, this.#ref.id);
    this.#countParts(parts, 1);
  }

  /** The step must have open values. */
  seal(step: string): void {
    this.append({ step, size: 0 }, undefined);
    this.#settle();
  }

  takeBack(step: string): void {
    const last = this.#lastOpenOf(step);
    if (last !== undefined) this.#rewriteFrom(last.first, (other) => other !== step);
  }

  takeBackAll(): void {
    this.#rewriteFrom(this.#ref?.settled ?? 0, this.#sealTest());
  }

  /** The batches that stay get new tags, so a reader that has had them gets them again. */
  #rewriteFrom(from: number, stays: (step: string) => boolean): void {
    if (from === this.length) return;
    const kept: (Batch & Mark)[] = [];
    const released = new Set<number>();
    for (let index = from; index < this.length; index++) {
      const isKept = stays(this.#head(index).step);
      const batch = isKept || this.#ref!.partBytes !== undefined ? this.batch(index) : undefined;
      if (isKept) kept.push(batch!);
      if (batch?.parts === undefined) continue;
      released.add(batch.parts.id);
      this.#countParts(batch.parts, -1);
    }
    this.#largeValues.releaseJournal(this.#ref!.id, released);
    this.#ref = { ...this.#ref!, ...this.#store.truncate(this.#ref!, from) };
    for (const batch of kept) this.append(batch, batch.tag);
    this.#settle();
  }

  #countParts(parts: Parts, change: 1 | -1): void {
    const { partBytes: old = 0, ...ref } = this.#ref!;
    const partBytes = old + change * parts.bytes;
    this.#ref = { ...ref, memory: ref.memory + change * partsMemory(parts), ...(partBytes > 0 && { partBytes }) };
  }

  #settle(): void {
    const isSealed = this.#sealTest();
    let { settled } = this.#ref!;
    while (settled < this.length && isSealed(this.#head(settled).step)) settled++;
    this.#ref = { ...this.#ref!, settled };
  }

  /** For a scan during which no step is sealed. */
  #sealTest(): (step: string) => boolean {
    const known = new Map<string, boolean>();
    return (step) => known.getOrInsertComputed(step, () => this.#lastOpenOf(step) === undefined);
  }

  #lastOpenOf(step: string): Head | undefined {
    const index = this.#store.find(this.#ref, step);
    const head = index === undefined ? undefined : this.#head(index);
    return head?.size === 0 ? undefined : head;
  }

  #head(index: number): Head {
    const items = decodeFirstItems(this.#store.view(this.#ref!, index), HEAD_ITEMS);
    const [step, size, count, tag, first, sent] = items as Stored;
    return { step, size, count, tag, first, sent };
  }
}

/** All tags are equally long, so that a rewrite needs no further quota. */
function hashOf(value: unknown): string {
  const [, ...halves] = fingerprintOf(encodeShortLived(value)).split(".");
  return halves.map((half) => half.padStart(7, "0")).join("");
}
