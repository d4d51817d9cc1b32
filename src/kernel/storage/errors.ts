/**
 * Defines the storage's errors, and tells three kinds of failure apart. Only `Corruption` means that the data is bad,
 * and makes the node set its files aside (a *quarantine*). An I/O error is reported as `StorageFailed`, and a bug in
 * viewstamp as `Internal`.
 * @module
 */
import { hasCode, ViewstampError } from "../protocol/errors.ts";

/** Durable bytes differ from what was written. The storage quarantines all its data. */
export class Corruption extends Error {
  override readonly name: string = "Damage";
}

/** A part of a file that the disk fails to read, also when retried. */
export class Unreadable extends Corruption {}

/** A record that cannot follow those before it. In a stored log that is corruption, and in a write it is a bug. */
export class Contradiction extends Corruption {}

/** The file has an intact header, but is not the expected kind of file. */
export class OtherKind extends Corruption {
  readonly kind: string;

  constructor(name: string, kind: string) {
    super(`${name} is a ${kind}`);
    this.kind = kind;
  }
}

/** Data in the format of a later release. The storage leaves it untouched. */
export class NewerFormat extends Error {
  override readonly name: string = "Newer";
}

/** EDQUOT on Linux, and on macOS and the BSDs. */
const QUOTA_ERRNOS = [-122, -69];

/**
 * The code of a system error, or "". Avoids `instanceof Error`: under Jest, errors of `node:fs` come from another
 * realm.
 */
export function codeIn(error: unknown): string {
  const { code = "", errno, message } = Object(error);
  // Neither Node nor Deno has a name for EDQUOT. Node gives its number, and Deno its text.
  return QUOTA_ERRNOS.includes(errno) || /quota exceeded \(os error/i.test(message) ? "EDQUOT" : String(code);
}

/** True for a failed `assert` or an engine error such as `TypeError`, unless it has a code, as `node:fs` errors do. */
export function isBug(error: unknown): boolean {
  if (hasCode(error, "Internal")) return true;
  return [TypeError, RangeError, ReferenceError].some((kind) => error instanceof kind) && codeIn(error) === "";
}

/** True if a block's checksum was right but its content is invalid. Other exceptions do not prove corruption. */
export function isInvalidContent(error: unknown): error is Error {
  return hasCode(error, "BadMessage") || error instanceof Contradiction;
}

/** Returns `undefined` if the bytes are invalid. */
export function tryDecoding<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (!isInvalidContent(error)) throw error;
    return undefined;
  }
}

export function isGone(error: unknown): boolean {
  return codeIn(error) === "ENOENT";
}

/** Whether `readSnapshotChunk` has found the newest snapshot corrupt, while the storage itself still works. */
export function isCorruptSnapshot(error: unknown): boolean {
  return hasCode(error, "StorageFailed") && error.data["isCorruptSnapshot"] === true;
}

export function messageOf(error: unknown): string {
  return String(typeof error === "object" && error !== null && "message" in error ? error.message : error);
}

/** Converts any failure of a storage to the error that its user sees. */
export function asStorageError(error: unknown, location: string): ViewstampError {
  if (error instanceof ViewstampError) return error;
  const what = messageOf(error);
  if (isBug(error) || error instanceof Contradiction)
    return new ViewstampError("Internal", `a bug in the storage of ${location}: ${what}`, { cause: error });
  if (error instanceof NewerFormat) {
    return new ViewstampError(
      "StorageFailed",
      `the data in ${location} was written by a newer version of viewstamp (${what}). Upgrade viewstamp to open it`,
    );
  }
  return new ViewstampError("StorageFailed", `cannot read or write ${location}: ${what}`, { cause: error });
}
