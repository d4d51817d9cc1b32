/**
 * Keys and values: their limits, and the form in which the state holds them. Both machine versions depend on it.
 * @module
 */
import * as v from "valibot";
import { withShortcut } from "../../kernel/machine/checks/input.ts";
import { knownSynchronous } from "../../kernel/machine/checks/valibot-inspection.ts";
import { Reader } from "../../kernel/protocol/codec/bytes.ts";
import { decodeValue, encodedText, readValue } from "../../kernel/protocol/codec/values.ts";
import type { VersionedMap } from "../../kernel/util/versioned-map.ts";

/** A value is text or bytes. Encode structured data, for example as JSON, or define a machine of your own. */
export type KvValue = string | Uint8Array;

/** A value and its version. The version is the log index of the write, so no version is ever reused. */
export interface KvVersioned {
  /** Text or bytes, as they were written. */
  readonly value: KvValue;
  /** Greater than every earlier version of the key. */
  readonly version: number;
}

/** A key with its value. */
export interface KvEntry extends KvVersioned {
  /** Any string. */
  readonly key: string;
}

/**
 * A long text as the state holds it. A garbage collector pauses the process to move strings, but does not move bytes.
 */
export interface KvLongText {
  /** The encoded text. */
  readonly text: Uint8Array;
  /** The length of the text in UTF-16 code units. */
  readonly length?: number;
  /** See `KvVersioned`. */
  readonly version: number;
}

/**
 * A few short entries restored from a snapshot, packed to spare the garbage collector. Each of the keys maps to this
 * object until it is written again, so the memory is freed when the last of them is overwritten or deleted.
 */
export interface KvPack {
  /** The keys of the entries. */
  readonly keys: readonly string[];
  /** For each key, the offset of its entry in `bytes`. */
  readonly starts: readonly number[];
  /** The encoded version and value of each entry. */
  readonly bytes: Uint8Array;
}

/** What the state holds for a key. */
export type KvKept = KvVersioned | KvLongText | KvPack;

/** The state of `kv`. Read and change it only through the machine's calls, which also track expiry and fencing. */
export type KvState = VersionedMap<string, KvKept>;

/** The maximum length of a key, in UTF-16 code units. */
export const MAX_KEY_LENGTH: number = 4096;

/** The maximum size of a value in bytes. A string counts two bytes for each UTF-16 code unit. */
export const MAX_VALUE_BYTES: number = 128 * 1024;

/** A century, which keeps every expiry time a safe integer. */
export const MAX_TTL_MS: number = 100 * 365 * 24 * 3_600_000;

/** A value of more bytes or code units is long. For a shorter one, a byte array of its own costs more than it saves. */
export const SHORT_VALUE: number = 1024;

/** The bytes that an entry adds to a page or slice, besides its key and value. */
const ENTRY_BYTES = 16;

const TOO_LARGE = `a value may have at most ${MAX_VALUE_BYTES} bytes, or ${MAX_VALUE_BYTES / 2} characters if it is a string`;

export const keySchema: v.GenericSchema<string> = withShortcut(v.pipe(v.string(), v.maxLength(MAX_KEY_LENGTH)), isKey);

export const valueSchema: v.GenericSchema<KvValue> = knownSynchronous(
  v.pipe(
    v.custom<KvValue>(isValue, "a value must be a string or a Uint8Array"),
    v.check((given) => weightOf(given) <= MAX_VALUE_BYTES, TOO_LARGE),
  ),
);

export const versionSchema: v.GenericSchema<number> = v.pipe(v.number(), v.safeInteger(), v.minValue(0));

function isKey(given: unknown): given is string {
  return typeof given === "string" && given.length <= MAX_KEY_LENGTH;
}

/** Whether this is a valid `put` with a key, a value and no other field. */
export function isPlainPut(given: unknown): boolean {
  if (typeof given !== "object" || given === null || Object.getPrototypeOf(given) !== Object.prototype) return false;
  for (const field in given) if (field !== "key" && field !== "value") return false;
  const { key, value } = given as Partial<KvEntry>;
  return isKey(key) && isValue(value) && weightOf(value) <= MAX_VALUE_BYTES;
}

export function isValue(given: unknown): given is KvValue {
  return typeof given === "string" || given instanceof Uint8Array;
}

export function packed(value: KvValue, version: number): KvVersioned | KvLongText {
  const isLong = typeof value === "string" && value.length > SHORT_VALUE;
  return isLong ? { text: encodedText(value), length: value.length, version } : { value, version };
}

export function unpacked(key: string, found: KvKept): KvVersioned {
  if ("value" in found) return found;
  if ("text" in found) return { value: decodeValue(found.text) as string, version: found.version };
  const reader = new Reader(found.bytes, found.starts[found.keys.indexOf(key)]);
  const version = readValue(reader) as number;
  return { value: readValue(reader) as KvValue, version };
}

export function versionOf(key: string, found: KvKept | undefined): number {
  if (found === undefined) return 0;
  return "version" in found ? found.version : unpacked(key, found).version;
}

/** The bytes that an entry adds to a page or a snapshot slice. */
export function entryBytes(key: string, value: KvValue = ""): number {
  return key.length * 2 + weightOf(value) + ENTRY_BYTES;
}

/** The bytes that count towards `MAX_VALUE_BYTES`. */
export function weightOf(value: KvValue): number {
  return typeof value === "string" ? value.length * 2 : value.length;
}
