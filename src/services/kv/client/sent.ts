/**
 * Writes in the form in which they are sent.
 * @module
 */
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { KvTransaction, KvWrite } from "../calls.ts";

/**
 * Sends `ttlMs: null` as a `ttlMs` that is present and `undefined`, which makes a key permanent at every feature level.
 * So a field that the caller has left `undefined` must not be sent. The schema deals with what is no write.
 */
export function sentWrite<Write>(write: Write): Write {
  if (typeof write !== "object" || write === null || Array.isArray(write)) return write;
  checkFence(write);
  const { ttlMs, keep, neverEarly, ...others } = write as Partial<KvWrite>;
  if (!("ttlMs" in write || "keep" in write || "neverEarly" in write)) return write;
  // A contradiction must reach the schema.
  if (ttlMs === null && keep === true) return write;
  return {
    ...others,
    ...(ttlMs !== undefined && { ttlMs: ttlMs ?? undefined }),
    ...(keep !== undefined && keep !== false && { keep }),
    ...(neverEarly !== undefined && { neverEarly }),
  } as Write;
}

export function sentWrites<Writes = KvTransaction["writes"]>(writes: Writes): Writes {
  return Array.isArray(writes) ? (writes.map(sentWrite) as Writes) : writes;
}

/**
 * A machine that extends `kv` refuses `neverEarly` in `put` and `increment` whatever its value, so the field is sent only
 * if it asks for something.
 */
export function withoutIdleNeverEarly(input: unknown): unknown {
  if (typeof input !== "object" || input === null || !("neverEarly" in input)) return input;
  const { neverEarly, ...others } = input;
  return neverEarly === undefined || neverEarly === false ? others : input;
}

/** The token of a lock that was not granted, or not awaited, is `undefined`. The write would then be unguarded. */
export function checkFence(write: object): void {
  if ("fence" in write && write.fence === undefined)
    throw new ViewstampError(
      "InvalidInput",
      "fence is undefined: give the token of a lock that you hold, or leave the field out",
    );
}
