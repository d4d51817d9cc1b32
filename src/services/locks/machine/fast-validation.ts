/**
 * Recognises the usual inputs of `acquire` and `release`, so that they can skip their schemas. Each function must
 * accept only what the schema accepts.
 * @module
 */
import { type Acquisition, type GrantId, MAX_NAME_LENGTH, MAX_OWNER_LENGTH } from "./messages.ts";

type Unchecked<Input> = Readonly<Record<keyof Input, unknown>>;

/** Whether this is a valid `acquire` without `steal`, permits or a lock delay. */
export function isPlainAcquisition(given: unknown): boolean {
  if (!hasFields(given, 7)) return false;
  const { name, xid, mode, owner, how, keep, ageMs } = given as Unchecked<Acquisition>;
  return (
    isRequest(name, xid) &&
    (mode === "exclusive" || mode === "shared") &&
    isText(owner, MAX_OWNER_LENGTH) &&
    (how === "wait" || how === "ifAvailable") &&
    typeof keep === "boolean" &&
    Number.isFinite(ageMs) &&
    (ageMs as number) >= 0
  );
}

/** Whether this is a valid `release`. */
export function isGrantId(given: unknown): boolean {
  if (!hasFields(given, 3)) return false;
  const { name, xid, token } = given as Unchecked<GrantId>;
  return isRequest(name, xid) && typeof token === "bigint" && token >= 0n;
}

function hasFields(given: unknown, count: number): boolean {
  if (typeof given !== "object" || given === null || Object.getPrototypeOf(given) !== Object.prototype) return false;
  return Object.keys(given).length === count;
}

function isRequest(name: unknown, xid: unknown): boolean {
  return isText(name, MAX_NAME_LENGTH) && Number.isSafeInteger(xid) && (xid as number) >= 1;
}

function isText(given: unknown, maxLength: number): boolean {
  return typeof given === "string" && given.length <= maxLength;
}
