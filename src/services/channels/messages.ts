/**
 * Messages as keys. Processes of different releases share channels, so no release may change this format.
 *
 * A key is the prefix, the channel's name, `/#` and a stamp, and is written once. A value of bytes is one message. A
 * text is one or more messages, each a line of JSON.
 * @module
 */

import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { shownValue } from "../../kernel/protocol/option-checks.ts";
import type { KvDelete, KvPut } from "../kv/calls.ts";
import type { KvChange } from "../kv/history.ts";
import { type KvEntry, type KvValue, MAX_VALUE_BYTES } from "../kv/values.ts";

/** Subscribers rely on keys expiring in the order in which they were written, so all must have this TTL. */
export const MESSAGE_TTL_MS = 30_000;
export const MAX_NAME_LENGTH = 1024;
export const NAME_END = "/#";

/** A stamp is a serial number and then a random id, in hexadecimal. */
const SERIAL_LENGTH = 12;
const STAMP_LENGTH = 28;
const KEY_END = /\/#[\da-f]{28}$/;

/** Shared by the publishers of a process, because one commit may hold messages of several. */
let nextSerial = 0;

export function newPublisherId(): string {
  return crypto.getRandomValues(new Uint8Array(8)).toHex();
}

export function checkName(name: unknown, what: string, minLength: number): asserts name is string {
  const fits = typeof name === "string" && name.length >= minLength && name.length <= MAX_NAME_LENGTH;
  if (fits && !name.includes(NAME_END)) return;
  const expected = `a string of ${minLength} to ${MAX_NAME_LENGTH} characters without "${NAME_END}"`;
  throw new ViewstampError("InvalidInput", `${what} must be ${expected}, not ${shownValue(name)}`);
}

export function writeOf(prefix: string, publisherId: string, channel: string, message: unknown): KvPut {
  checkName(channel, "a channel's name", 1);
  const value = encode(message);
  const [max, unit] = typeof value === "string" ? [MAX_VALUE_BYTES / 2, "characters"] : [MAX_VALUE_BYTES, "bytes"];
  if (value.length > max) {
    const text = `the message has ${value.length} ${unit}, and the limit is ${max}; store the data, and publish its id`;
    throw new ViewstampError("InvalidInput", text);
  }
  const stamp = (nextSerial++).toString(16).padStart(SERIAL_LENGTH, "0") + publisherId;
  return { key: prefix + channel + NAME_END + stamp, value, ttlMs: MESSAGE_TTL_MS };
}

/**
 * A write that the application may commit any number of times. Two writes of one key would be one entry of a snapshot,
 * and a subscriber could not tell that it has missed one. So each read of `key` gives a new one. The serial number
 * stays, because it orders the messages of a commit.
 */
export function reusable({ key, ...rest }: KvPut): KvPut {
  const start = key.slice(0, SERIAL_LENGTH - STAMP_LENGTH);
  return {
    get key(): string {
      return start + newPublisherId();
    },
    ...rest,
  };
}

/** Unlike `instanceof`, this also recognises values from another realm. */
const typeOf = (value: unknown): string => Object.prototype.toString.call(value).slice(8, -1);
const JSON_TYPE = /^(Object|Array|String|Number|Boolean|Null|Undefined|Function|AsyncFunction)$/;

function encode(message: unknown): KvValue {
  // The caller may reuse its bytes while the message waits.
  if (typeOf(message) === "Uint8Array") return new Uint8Array(message as Uint8Array);
  try {
    const json = JSON.stringify(message, unlessLost);
    if (json !== undefined) return json;
  } catch (cause) {
    throw new ViewstampError("InvalidInput", `the message cannot be written as JSON: ${cause}`, { cause });
  }
  const text = `a message must be a JSON value or a Uint8Array, but its type is ${typeOf(message)}`;
  throw new ViewstampError("InvalidInput", text);
}

/** JSON would turn a Map, an error or a promise into `{}`, bytes into an object of numbers, and NaN into `null`. */
function unlessLost(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (typeof value === "string" || typeof value === "boolean" || Number.isFinite(value)) return value;
  // `value` is already the result of `toJSON`, which a Buffer and an invalid date have too.
  const given = this[key];
  const isLostBefore = ArrayBuffer.isView(given) || (value === null && typeOf(given) === "Date");
  if (!isLostBefore && typeof value !== "number" && JSON_TYPE.test(typeOf(value))) return value;
  const what = typeof value === "number" ? `is ${value}` : `has the type ${typeOf(isLostBefore ? given : value)}`;
  throw new TypeError(`${key === "" ? "it" : shownValue(key)} ${what}, and would not arrive; convert it first`);
}

/** Joins consecutive texts of one channel, because a key costs the nodes far more than a line. */
export function joined(writes: readonly (KvPut | KvDelete)[]): (KvPut | KvDelete)[] {
  const result: (KvPut | KvDelete)[] = [];
  for (const write of writes) {
    const last = result.at(-1);
    if (!isText(last) || !isText(write) || pathOf(last) !== pathOf(write)) result.push(write);
    else result[result.length - 1] = { ...last, value: `${last.value}\n${write.value}` };
  }
  return result;
}

function isText(write: KvPut | KvDelete | undefined): write is KvPut & { readonly value: string } {
  return write !== undefined && "value" in write && typeof write.value === "string";
}

export function messagesIn(value: KvValue): unknown[] {
  return typeof value === "string" ? value.split("\n").map((line) => JSON.parse(line)) : [value];
}

/** The prefix and the channel's name. */
export function pathOf({ key }: { readonly key: string }): string {
  return key.slice(0, -NAME_END.length - STAMP_LENGTH);
}

/** The keys that hold messages, oldest first. A snapshot lacks the order within a commit, so the stamps define it. */
export function inOrder(changes: readonly KvChange[]): KvEntry[] {
  return changes
    .filter((change): change is KvEntry => change.value !== undefined && KEY_END.test(change.key))
    .sort((a, b) => a.version - b.version || (a.key.slice(-STAMP_LENGTH) < b.key.slice(-STAMP_LENGTH) ? -1 : 1));
}
