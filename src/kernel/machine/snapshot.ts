/**
 * Writes and reads the part of a snapshot that has the states of all machines. It consists of a head chunk, each
 * machine's stream of values, and an end chunk. A value may span several chunks.
 *
 * - head: `0`, then the encoded value `[format, [[name, version], …]]`
 * - part: `1`, the machine's index in the head (varuint), then bytes of its stream
 * - end: `2`, then the encoded value `[values of the first machine, …]`
 *
 * In a stream each value is its length (a u32, which never spans two chunks) and its encoding.
 * @module
 */

import { badMessage, Reader, Writer } from "../protocol/codec/bytes.ts";
import { decodeStored } from "../protocol/codec/stored.ts";
import { decodeValue, encodeValue } from "../protocol/codec/values.ts";
import type { Stopwatch } from "../protocol/costs.ts";
import { type CheckedRestoration, MAX_CHUNK_BYTES, type MachineVersion } from "../protocol/machine.ts";
import { type Build, cannotRun, canRun, featureLevel } from "../protocol/machine-versions.ts";
import type { EncodedRestoration } from "./definitions/parts.ts";
import { type HandlerRules, rulesAt } from "./handlers/rules.ts";

const FORMAT = 1;
const HEAD = 0;
const PART = 1;
const END = 2;

/** A chunk is emitted once it reaches this size, so it may be larger by one value. */
const TARGET_CHUNK_BYTES = 32 * 1024;

/** One machine's encoded values. */
export interface StateStream extends MachineVersion {
  readonly values: Iterator<Uint8Array>;
}

/** Cuts the streams into chunks. `return` closes every stream. */
export function chunksOf(streams: readonly StateStream[]): Iterator<Uint8Array> {
  const chunks = cut(streams);
  return {
    next: () => chunks.next(),
    return: () => {
      // A generator that has not started runs no `finally`, so the streams are closed here.
      chunks.return(undefined);
      for (const { values } of streams) abandon(values);
      return { done: true, value: undefined };
    },
  };
}

/** Closes a stream that will not be read to its end. */
export function abandon(values: Iterator<Uint8Array>): void {
  try {
    values.return?.();
  } catch {
    // The values are no longer needed, and the machine's runner has already reported the error.
  }
}

function* cut(streams: readonly StateStream[]): Generator<Uint8Array, undefined, undefined> {
  const head = streams.map(({ name, version }) => [name, version]);
  yield tagged(HEAD, [FORMAT, head]);
  const counts: number[] = [];
  for (const [index, { values }] of streams.entries()) counts.push(yield* parts(index, values));
  yield tagged(END, counts);
  return undefined;
}

/** Yields the chunks of one stream, and returns the number of values in it. */
function* parts(index: number, values: Iterator<Uint8Array>): Generator<Uint8Array, number, undefined> {
  const writer = new Writer();
  const begin = (): void => {
    writer.reset();
    writer.u8(PART);
    writer.varuint(index);
  };
  let count = 0;
  begin();
  for (let next = values.next(); next.done !== true; next = values.next()) {
    const value = next.value;
    count++;
    writer.u32(value.length);
    for (let at = 0; at < value.length;) {
      const some = value.subarray(at, at + MAX_CHUNK_BYTES - writer.length);
      writer.bytes(some);
      at += some.length;
      if (writer.length < MAX_CHUNK_BYTES) continue;
      yield writer.finish();
      begin();
    }
    if (writer.length < TARGET_CHUNK_BYTES) continue;
    yield writer.finish();
    begin();
  }
  yield writer.finish();
  return count;
}

function tagged(tag: number, value: unknown): Uint8Array {
  const writer = new Writer();
  writer.u8(tag);
  writer.bytes(encodeValue(value));
  return writer.finish();
}

/** A machine whose state is to be restored. */
export interface Restorable {
  readonly name: string;
  readonly stopwatch?: Stopwatch;
  restoration(version: number, rules: HandlerRules): EncodedRestoration;
  replaceState(version: number, state: object): void;
}

/** Restores the machines from the chunks of `chunksOf`. They keep their old states until `finish`. */
export class SnapshotRestoration implements CheckedRestoration {
  readonly #machines: readonly Restorable[];
  readonly #build: Build;
  readonly #restored: (versions: readonly MachineVersion[]) => void;
  readonly #incoming: Incoming[] = [];
  #counts: readonly number[] | undefined;
  #states: readonly object[] | undefined;

  /** `finish` calls `restored` with the machines that the snapshot contains. */
  constructor(machines: readonly Restorable[], build: Build, restored: (versions: readonly MachineVersion[]) => void) {
    this.#build = build;
    this.#machines = machines;
    this.#restored = restored;
  }

  chunk(bytes: Uint8Array): void {
    const reader = new Reader(bytes);
    const tag = reader.u8();
    const begun = this.#incoming.length > 0;
    if (this.#counts !== undefined || begun === (tag === HEAD))
      throw badMessage("the snapshot's chunks are out of order");
    if (tag === HEAD) this.#head(decodeValue(reader.bytes(reader.left)));
    else if (tag === PART) this.#part(reader);
    else if (tag === END) this.#end(decodeValue(reader.bytes(reader.left)));
    else throw badMessage(`the snapshot has a chunk of the unknown kind ${tag}`);
  }

  rebuild(): boolean {
    return this.#counts !== undefined && this.#incoming.some((incoming) => incoming.rebuild());
  }

  check(): void {
    this.#states ??= this.#buildStates();
  }

  finish(): void {
    const states = this.#states ?? this.#buildStates();
    for (const [index, { machine, version }] of this.#incoming.entries()) machine.replaceState(version, states[index]!);
    this.#restored(this.#incoming.map(({ machine, version }) => ({ name: machine.name, version })));
  }

  #buildStates(): readonly object[] {
    const counts = this.#counts;
    if (counts === undefined) throw badMessage("the snapshot has no end");
    return this.#incoming.map((incoming, index) => incoming.finish(counts[index]));
  }

  #head(head: unknown): void {
    if (!Array.isArray(head) || head[0] !== FORMAT || !Array.isArray(head[1]) || !head[1].every(isVersion)) {
      throw badMessage("the snapshot has an unknown format");
    }
    const versions = (head[1] as [string, number][]).map(([name, version]) => ({ name, version }));
    if (!canRun(this.#build.supported, versions)) throw cannotRun(this.#build, versions, "the snapshot is of");
    // Parts refer to a machine by its index in the head.
    for (const { name, version } of versions) {
      const machine = this.#machines.find((one) => one.name === name)!;
      this.#incoming.push(new Incoming(machine, version, rulesAt(featureLevel(versions))));
    }
  }

  #part(reader: Reader): void {
    const incoming = this.#incoming[reader.varuint()];
    if (incoming === undefined) throw badMessage("the snapshot has a chunk of an unknown machine");
    incoming.take(reader);
  }

  #end(counts: unknown): void {
    if (!Array.isArray(counts) || counts.length !== this.#incoming.length)
      throw badMessage("the end of the snapshot is malformed");
    this.#counts = counts;
  }
}

function isVersion(item: unknown): boolean {
  return Array.isArray(item) && item.length === 2 && typeof item[0] === "string" && typeof item[1] === "number";
}

/** Reassembles one machine's values from their chunks. */
class Incoming {
  readonly machine: Restorable;
  readonly version: number;
  readonly #restoration: EncodedRestoration;
  #count = 0;
  /** The pieces of a value that spans chunks, and the number of its bytes that are still missing. */
  #pieces: Uint8Array[] = [];
  #missing = 0;

  constructor(machine: Restorable, version: number, rules: HandlerRules) {
    this.machine = machine;
    this.version = version;
    this.#restoration = machine.restoration(version, rules);
  }

  take(reader: Reader): void {
    while (reader.left > 0) {
      if (this.#pieces.length === 0) this.#missing = reader.u32();
      const piece = reader.bytes(Math.min(this.#missing, reader.left));
      this.#missing -= piece.length;
      if (this.#missing > 0) this.#pieces.push(piece.slice());
      else this.#value(this.#pieces.length === 0 ? piece : joined([...this.#pieces, piece]));
    }
  }

  rebuild(): boolean {
    return this.#timed(() => this.#restoration.rebuild?.() === true);
  }

  finish(count: number | undefined): object {
    if (this.#pieces.length > 0 || this.#count !== count) throw badMessage("the snapshot has a gap");
    const state = this.#timed(() => this.#restoration.finish());
    if (typeof state !== "object" || state === null) throw badMessage("the snapshot has no state");
    return state;
  }

  #value(bytes: Uint8Array): void {
    this.#pieces = [];
    this.#count++;
    const restoration = this.#restoration;
    this.#timed(() =>
      restoration.encodedChunk ? restoration.encodedChunk(bytes) : restoration.chunk(decodeStored(bytes)),
    );
  }

  #timed<Result>(run: () => Result): Result {
    const { name, stopwatch } = this.machine;
    return stopwatch === undefined ? run() : stopwatch.time(name, "restore", run);
  }
}

function joined(pieces: readonly Uint8Array[]): Uint8Array {
  const writer = new Writer(pieces.reduce((sum, piece) => sum + piece.length, 0));
  for (const piece of pieces) writer.bytes(piece);
  return writer.peek();
}
