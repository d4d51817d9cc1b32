/**
 * What can be wrong with data, apart from what can be wrong with a disk.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";

/** Bytes that were durable are not what was written: the data is set aside, whole. */
export class Damage extends Error {
  override readonly name: string = "Damage";
}

/** A part of a file that the disk cannot give back, however often it is asked. */
export class Unreadable extends Damage {}

/** A whole head, but of a file of another kind. */
export class OtherKind extends Damage {
  readonly kind: string;

  constructor(name: string, kind: string) {
    super(`${name} is a ${kind}`);
    this.kind = kind;
  }
}

/** Data that a later version of this library wrote: it is left alone. */
export class Newer extends Error {
  override readonly name: string = "Newer";
}

/** The code of a system error, or "". Avoids `instanceof Error`: under Jest, errors of `node:fs` come from another realm. */
export function codeIn(error: unknown): string {
  return typeof error === "object" && error !== null && "code" in error ? String(error.code) : "";
}

export function messageOf(error: unknown): string {
  return String(typeof error === "object" && error !== null && "message" in error ? error.message : error);
}

/** Converts any failure of a storage to the error that its user sees. */
export function asStorageError(error: unknown, place: string): ViewstampError {
  if (error instanceof ViewstampError) return error;
  const what = messageOf(error);
  if (error instanceof Newer) {
    return new ViewstampError(
      "StorageFailed",
      `the data in ${place} was written by a newer version of viewstamp (${what}). Upgrade viewstamp to open it`,
    );
  }
  return new ViewstampError("StorageFailed", `cannot read or write ${place}: ${what}`, { cause: error });
}
