/**
 * A replicated key-value map: `get`, `put`, `delete`, `compareAndSet` by version, `list` by prefix.
 * @module
 */
import * as v from "valibot";
import { command, defineMachine, query } from "../machine/define.ts";
import type { Command, Machine, Query, StateRestoration } from "../machine/definition.ts";
import { EVERY_NAME, type NamePattern } from "../protocol/access.ts";
import { badMessage, Reader, Writer } from "../protocol/codec/bytes.ts";
import { decodeValue, encodeValue, readValue, writeValue } from "../protocol/codec/values.ts";
import { VersionedMap } from "../util/versioned-map.ts";
import { readableEntries } from "./ranges.ts";

/**
 * A value: a string or bytes. Encode structured data yourself, or define your own machine whose commands work on it.
 */
export type KvValue = string | Uint8Array;

/** A value and its version. The version is the log index of the write, so it is never reused. */
export interface KvVersioned {
  /** Text or bytes, as they were put. */
  readonly value: KvValue;
  /** Larger than any version that the key has had before. */
  readonly version: number;
}

/** A key with its value. */
export interface KvEntry extends KvVersioned {
  /** Any string. */
  readonly key: string;
}

/** Input of `put`. */
export interface KvPut {
  /** Any string, up to `MAX_KEY_LENGTH`. */
  readonly key: string;
  /** Up to `MAX_VALUE_BYTES`. */
  readonly value: KvValue;
}

/** Input of `compareAndSet`. */
export interface KvCompareAndSet {
  /** Any string, up to `MAX_KEY_LENGTH`. */
  readonly key: string;
  /** The version that the key must have; 0 means that it must not exist. */
  readonly version: number;
  /** The new value; without one the key is deleted. */
  readonly value?: KvValue | undefined;
}

/** What `compareAndSet` did. */
export interface KvCompared {
  /** Whether the key had the version. */
  readonly done: boolean;
  /** The version that the key has now, or 0 if it does not exist. */
  readonly version: number;
}

/** Input of `list`. */
export interface KvList {
  /**
   * Lists only the keys that begin with this.
   * @default "", every key
   */
  readonly prefix?: string | undefined;
  /** Lists only the keys after this one. Pass the `next` of the previous page. */
  readonly after?: string | undefined;
  /**
   * The maximum number of entries, 1 to 1000. A page also ends at about 64 KiB.
   * @default 100
   */
  readonly limit?: number | undefined;
}

/** A page of `list`, in the order of the keys by UTF-16 code units. */
export interface KvPage {
  /** At most `limit` of them. */
  readonly entries: readonly KvEntry[];
  /** Present if there are more entries. Pass it as `after` to get the next page. */
  readonly next?: string;
}

/**
 * A long string as it is stored. Bytes are used because the garbage collector pauses to move strings, but not bytes.
 */
export interface KvLongText {
  /** The text, encoded. */
  readonly text: Uint8Array;
  /** See `KvVersioned`. */
  readonly version: number;
}

/**
 * Several short entries restored from a snapshot, packed to reduce garbage collection. Each of the keys refers to the
 * pack until it is written again, so the memory is freed once all of them are overwritten or deleted.
 */
export interface KvPack {
  /** The keys of the entries. */
  readonly keys: readonly string[];
  /** For each of the keys, where its entry begins in `bytes`. */
  readonly starts: readonly number[];
  /** The encoded version and value of each entry. */
  readonly bytes: Uint8Array;
}

/** The stored form of a value. */
export type KvKept = KvVersioned | KvLongText | KvPack;

/** The state of `kv`. */
export type KvState = VersionedMap<string, KvKept>;

/** The commands of `kv`. */
export type KvCommands = {
  /** Sets a key and returns its new version. */
  readonly put: Command<KvState, KvPut, { readonly version: number }>;
  /** Deletes a key and returns whether it existed. */
  readonly delete: Command<KvState, string, boolean>;
  /** Sets or deletes a key if it has the version that the caller has seen. */
  readonly compareAndSet: Command<KvState, KvCompareAndSet, KvCompared>;
};

/** The queries of `kv`. */
export type KvQueries = {
  /** The value of a key and its version. */
  readonly get: Query<KvState, string, KvVersioned | undefined>;
  /** The keys that begin with a prefix, page by page. Keys that the caller may not read are left out. */
  readonly list: Query<KvState, KvList, KvPage, KvWanted>;
};

/** The input of `list` with its defaults. */
export interface KvWanted {
  /** See `KvList`. */
  readonly prefix: string;
  /** See `KvList`. */
  readonly after?: string | undefined;
  /** See `KvList`. */
  readonly limit: number;
}

/** The maximum length of a key, in UTF-16 code units. */
export const MAX_KEY_LENGTH: number = 4096;

/** The maximum size of a value in bytes. A string counts two bytes for each UTF-16 code unit. */
export const MAX_VALUE_BYTES: number = 128 * 1024;

const TOO_LARGE = `a value may have at most ${MAX_VALUE_BYTES} bytes, or ${MAX_VALUE_BYTES / 2} characters if it is a string`;
const MAX_PAGE = 1000;
const PAGE_BYTES = 64 * 1024;
const SLICE_BYTES = 32 * 1024;

/** A value of more bytes or UTF-16 code units is long. Below that, an array of bytes for it alone costs more than it spares. */
const SHORT_VALUE = 1024;

/** The most entries of a `KvPack`: a read looks through its keys. */
const PACKED_ENTRIES = 32;

/** What an entry weighs beside its key and value. */
const ENTRY_BYTES = 16;

const key = v.pipe(v.string(), v.maxLength(MAX_KEY_LENGTH));
const value = v.pipe(
  v.custom<KvValue>(isValue, "a value must be a string or a Uint8Array"),
  v.check((given) => weightOf(given) <= MAX_VALUE_BYTES, TOO_LARGE),
);
const version = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const limit = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_PAGE));

/**
 * The built-in key-value machine. A key is any string of up to 4096 UTF-16 code units, including lone surrogates. A
 * value is up to 128 KiB of bytes, or a string of up to 65,536 code units. Snapshots are taken in slices, so a large
 * state causes no long pause.
 *
 * @example
 * ```ts
 * const client = await connect({ cluster, machine: kv, transport });
 * const { version } = await client.put({ key: "config/color", value: "green" });
 * await client.compareAndSet({ key: "config/color", version, value: "blue" });
 * const { entries, next } = await client.list({ prefix: "config/", limit: 50 });
 * ```
 */
export const kv: Machine<"kv", KvState, KvCommands, KvQueries> = defineMachine({
  name: "kv",
  version: 1,
  init: (): KvState => new VersionedMap(),
  commands: {
    put: command(
      v.strictObject({ key, value }),
      (state, put, { viewstamp }) => {
        state.set(put.key, kept(put.value, viewstamp.seqno));
        return { version: viewstamp.seqno };
      },
      { names: (put) => [put.key] },
    ),
    delete: command(key, (state, name) => state.delete(name), { names: (name) => [name], grows: false }),
    compareAndSet: command(
      v.strictObject({ key, version, value: v.optional(value) }),
      (state, wanted, { viewstamp }) => compareAndSet(state, wanted, viewstamp.seqno),
      { names: (wanted) => [wanted.key], grows: (wanted) => wanted.value !== undefined },
    ),
  },
  queries: {
    get: query(
      key,
      (state, name) => {
        const found = state.get(name);
        return found && shown(name, found);
      },
      { names: (name) => [name] },
    ),
    list: query(
      v.strictObject({
        prefix: v.optional(v.string(), ""),
        after: v.optional(v.string()),
        limit: v.optional(limit, 100),
      }),
      (state, wanted: KvWanted, { readable }) => listPage(state, wanted, readable),
      { names: () => [] },
    ),
  },
  snapshot: (state) => slices(state.snapshot()),
  restore: () => new KvRestoration(),
});

function compareAndSet(state: KvState, wanted: KvCompareAndSet, seqno: number): KvCompared {
  const current = versionOf(wanted.key, state.get(wanted.key));
  if (current !== wanted.version) return { done: false, version: current };
  if (wanted.value === undefined) {
    state.delete(wanted.key);
    return { done: true, version: 0 };
  }
  state.set(wanted.key, kept(wanted.value, seqno));
  return { done: true, version: seqno };
}

/** A page has one entry at least, so that a walk over large values comes to its end. */
function listPage(
  state: KvState,
  { prefix, after, limit }: KvWanted,
  readable: readonly NamePattern[] = [EVERY_NAME],
): KvPage {
  const entries: KvEntry[] = [];
  let bytes = 0;
  let last = prefix;
  for (const [key, found] of readableEntries(state, prefix, after, readable)) {
    const { value, version } = shown(key, found);
    bytes += key.length * 2 + weightOf(value) + ENTRY_BYTES;
    if (entries.length > 0 && (entries.length >= limit || bytes > PAGE_BYTES)) return { entries, next: last };
    entries.push({ key, value, version });
    last = key;
  }
  return { entries };
}

function kept(value: KvValue, version: number): KvVersioned | KvLongText {
  const isLong = typeof value === "string" && value.length > SHORT_VALUE;
  return isLong ? { text: encodeValue(value), version } : { value, version };
}

function shown(key: string, found: KvKept): KvVersioned {
  if ("value" in found) return found;
  if ("text" in found) return { value: decodeValue(found.text) as string, version: found.version };
  const reader = new Reader(found.bytes, found.starts[found.keys.indexOf(key)]);
  const version = readValue(reader) as number;
  return { value: readValue(reader) as KvValue, version };
}

function versionOf(key: string, found: KvKept | undefined): number {
  if (found === undefined) return 0;
  return "version" in found ? found.version : shown(key, found).version;
}

function isValue(given: unknown): given is KvValue {
  return typeof given === "string" || given instanceof Uint8Array;
}

function weightOf(value: KvValue): number {
  return typeof value === "string" ? value.length * 2 : value.length;
}

/** Flat lists: key, value, version, key … */
function* slices(entries: Iterable<[string, KvKept]>): Generator<unknown, undefined, undefined> {
  let slice: unknown[] = [];
  let bytes = 0;
  for (const [key, found] of entries) {
    const { value, version } = shown(key, found);
    slice.push(key, value, version);
    bytes += key.length * 2 + weightOf(value) + ENTRY_BYTES;
    if (bytes < SLICE_BYTES) continue;
    yield slice;
    slice = [];
    bytes = 0;
  }
  yield slice;
  return undefined;
}

class KvRestoration implements StateRestoration<KvState> {
  readonly #state: KvState = new VersionedMap();
  /** Of the pack that is being filled. */
  readonly #keys: string[] = [];
  readonly #starts: number[] = [];
  readonly #writer = new Writer();

  chunk(slice: unknown): void {
    if (!Array.isArray(slice)) throw badMessage("a slice of the kv snapshot is malformed");
    for (let index = 0; index < slice.length; index += 3) {
      const [key, value, version]: unknown[] = slice.slice(index, index + 3);
      if (typeof key !== "string" || !isValue(value) || typeof version !== "number") {
        throw badMessage("an entry of the kv snapshot is malformed");
      }
      this.#add(key, value, version);
    }
  }

  finish(): KvState {
    this.#pack();
    return this.#state;
  }

  #add(key: string, value: KvValue, version: number): void {
    if (value.length > SHORT_VALUE) {
      // The map is filled in the order of its keys, which leaves no room unused.
      this.#pack();
      this.#state.set(key, kept(value, version));
      return;
    }
    this.#starts.push(this.#writer.length);
    writeValue(this.#writer, version);
    writeValue(this.#writer, value);
    if (this.#keys.push(key) === PACKED_ENTRIES) this.#pack();
  }

  #pack(): void {
    if (this.#keys.length === 0) return;
    const pack: KvPack = { keys: this.#keys.splice(0), starts: this.#starts.splice(0), bytes: this.#writer.finish() };
    this.#writer.reset();
    for (const key of pack.keys) this.#state.set(key, pack);
  }
}
