/**
 * The journals and streams of all jobs: append-only lists of byte strings, outside the heap. In a record's sort fields
 * the date is the list's id, the order is the record's index, and the only text is its name.
 * @module
 */
import { Writer } from "../../../../kernel/protocol/codec/bytes.ts";
import { assert } from "../../../../kernel/protocol/errors.ts";
import { BytePool } from "../../../../kernel/util/byte-pool.ts";
import type { JournalRef } from "../state/rows.ts";
import { type Handle, type Records, recordMemory } from "./records.ts";
import { SortFields, writePosition, writeText } from "./sort-fields.ts";
import { ENTRY_MEMORY, SortedHandles } from "./sorted-handles.ts";

const NAME = 0;
const copies: BytePool = /* @__PURE__ */ new BytePool();
const writer: Writer = /* @__PURE__ */ new Writer();

function memoryOf(length: number): number {
  return recordMemory(length) + 2 * ENTRY_MEMORY;
}

export class Journals {
  lastId = 0;
  readonly #records: Records;
  readonly #fields: SortFields = new SortFields();
  readonly #byIndex: SortedHandles<{ readonly id: number; readonly index: number }>;
  /** The last record of a name comes first. */
  readonly #byName: SortedHandles<{ readonly id: number; readonly name: string; readonly index: number }>;

  constructor(records: Records) {
    const fields = new SortFields();
    this.#records = records;
    this.#byIndex = new SortedHandles(({ id, index }, at) => id - fields.of(records, at).date || index - fields.order);
    this.#byName = new SortedHandles(
      ({ id, name, index }, at) =>
        id - fields.of(records, at).date || fields.compare(name, NAME) || fields.order - index,
    );
  }

  /** Copies the bytes. The caller writes the result into its job within the same log entry. */
  append(journal: JournalRef | undefined, bytes: Uint8Array, name = ""): JournalRef {
    const old = journal ?? { id: ++this.lastId, length: 0, bytes: 0, memory: 0 };
    writer.reset();
    writePosition(writer, old.id, old.length);
    writeText(writer, name);
    writer.bytes(bytes);
    this.#insert(writer.peek(), old.id, old.length, name);
    const memory = old.memory + memoryOf(writer.length);
    return { id: old.id, length: old.length + 1, bytes: old.bytes + bytes.length, memory };
  }

  /** The copy keeps a larger shared buffer alive, so the state must not retain it. */
  read({ id }: JournalRef, index: number): Uint8Array {
    const content = this.#contentOf(this.#handleOf(id, index));
    const copy = copies.take(content.length);
    copy.set(content);
    return copy;
  }

  /** The result is valid until the next change of any record. */
  view({ id }: JournalRef, index: number): Uint8Array {
    return this.#contentOf(this.#handleOf(id, index));
  }

  has({ id }: JournalRef, index: number): boolean {
    return this.#byIndex.find({ id, index }) !== undefined;
  }

  /** The index of the last record of that name. */
  find(journal: JournalRef | undefined, name: string): number | undefined {
    const handle = journal && this.#byName.first({ id: journal.id, name, index: Infinity });
    if (handle === undefined) return undefined;
    const fields = this.#fields.of(this.#records, handle);
    return fields.date === journal?.id && fields.compare(name, NAME) === 0 ? fields.order : undefined;
  }

  /** Deletes all but the first `length` records. */
  truncate({ id, bytes, memory }: JournalRef, length: number): JournalRef {
    for (let index = length; ; index++) {
      const handle = this.#byIndex.find({ id, index });
      if (handle === undefined) return { id, length, bytes, memory };
      const key = { id, name: this.#fields.of(this.#records, handle).text(NAME), index };
      bytes -= this.#contentOf(handle).length;
      memory -= memoryOf(this.#records.lengthOf(handle));
      if (key.name !== "") this.#byName.delete(key, handle);
      this.#byIndex.delete(key, handle);
      this.#records.free(handle);
    }
  }

  /** Frees a whole journal. Its records are neighbours in both indexes, so their names need not be read. */
  delete({ id }: JournalRef): void {
    const isOwn = (handle: Handle): boolean => this.#fields.of(this.#records, handle).date === id;
    const from = { id, name: "", index: 0 };
    this.#byName.deleteWhile(from, isOwn);
    for (const handle of this.#byIndex.deleteWhile(from, isOwn)) this.#records.free(handle);
  }

  /** Of all records, in the order in which `restore` takes them. */
  handles(): Int32Array {
    return this.#byIndex.toArray();
  }

  restore(record: Uint8Array): void {
    const { date: id, order: index } = this.#fields.at(record, 0);
    this.#insert(record, id, index, this.#fields.text(NAME));
  }

  #insert(record: Uint8Array, id: number, index: number, name: string): void {
    const key = { id, name, index };
    const handle = this.#records.put(record);
    const { size } = this.#byIndex;
    this.#byIndex.set(key, handle);
    assert(this.#byIndex.size > size, "a journal grows only at its end");
    if (name !== "") this.#byName.set(key, handle);
  }

  #contentOf(handle: Handle): Uint8Array {
    const record = this.#records.read(handle);
    return record.subarray(this.#fields.at(record, 0).endOf(NAME));
  }

  #handleOf(id: number, index: number): Handle {
    const handle = this.#byIndex.find({ id, index });
    assert(handle !== undefined, "the journal has the record");
    return handle;
  }
}
