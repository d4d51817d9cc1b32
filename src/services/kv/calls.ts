/**
 * The inputs and results of the calls of `kv`.
 * @module
 */
import type { Command, Query } from "../../kernel/machine/definitions/definition.ts";
import type { KvChanges } from "./history.ts";
import type { KvList, KvPage, KvWanted } from "./pages.ts";
import type { KvState, KvValue, KvVersioned } from "./values.ts";

/** Input of `put`. It replaces the key's value, expiry and owner. */
export interface KvPut {
  /** Any string of up to 4,096 characters. */
  readonly key: string;
  /** A string of up to 65,536 characters, or up to 128 KiB of bytes. */
  readonly value: KvValue;
  /** The key expires after this many milliseconds, a whole number from 1. Default: it does not expire. */
  readonly ttlMs?: number | undefined;
  /**
   * Makes sure that the key does not expire before `ttlMs` has passed, as a lock or a lockout needs. The key may then
   * expire late after an outage. Default: `false`.
   *
   * A TTL keeps running while the cluster is down. If the primary starts again on the same Linux host without a reboot,
   * the host's uptime measures the outage, and a wrong date ends no key early. A paused virtual machine's uptime may
   * stand still, and its keys then live longer by the pause.
   *
   * In every other case, the date on which a majority of the nodes agree measures the outage. A key can then live about
   * 2 s longer, and a date that is ahead ends the key early. Setting the date while the cluster runs changes no TTL.
   *
   * With `neverEarly`, an outage counts only if the uptime proves it. The uptime proves nothing in a container with a
   * boot id of its own, or on Deno without `-A`.
   */
  readonly neverEarly?: boolean | undefined;
  /**
   * Whether the key is deleted when this client's session ends, unless another client has overwritten it. An ephemeral
   * key may also have a `ttlMs`. Default: `false`.
   */
  readonly ephemeral?: boolean | undefined;
  /**
   * The fencing token of an exclusive lock. The call rejects with `Fenced` if the key has been written with a higher
   * token, even if the key has since been deleted or has expired.
   *
   * A write without `fence` is never refused, and leaves the key's highest token unchanged. `fence: undefined` is
   * refused, because it usually means that the lock is missing.
   */
  readonly fence?: bigint | undefined;
}

/**
 * A write of `transact` or `commit`. If the key has a TTL or is ephemeral, the write must say whether it stays so, or
 * the call rejects with `InvalidInput`.
 *
 * `keep: true` keeps the TTL running, and keeps an ephemeral key with its session. `ttlMs: null` makes the key
 * permanent. A number in `ttlMs` starts a new TTL; for an ephemeral key, also pass `keep: true` or `ephemeral`.
 */
export interface KvWrite extends Omit<KvPut, "ttlMs"> {
  /** The TTL in milliseconds. With `null` the key has none, and is ephemeral only if the write says so. */
  readonly ttlMs?: number | null | undefined;
  /** Whether the key keeps its expiry and its owner, except where the write gives new ones. Default: `false`. */
  readonly keep?: boolean | undefined;
}

/** A delete in `transact`. */
export interface KvDelete {
  /** The key to delete. It need not exist. */
  readonly key: string;
  /** Marks the write as a delete. */
  readonly delete: true;
  /** A fencing token, as in `put`. */
  readonly fence?: bigint | undefined;
}

/** A condition of `transact`. */
export interface KvCheck {
  /** Any string of up to 4,096 characters. */
  readonly key: string;
  /** The version that the key must have, or 0 if the key must not exist. */
  readonly version: number;
}

/** Input of `compareAndSet`. */
export interface KvCompareAndSet extends KvCheck, Pick<KvWrite, "ttlMs" | "keep" | "neverEarly"> {
  /** The new value. Without this field, the key is deleted. `undefined` is refused. */
  readonly value?: KvValue | undefined;
}

/** The result of `compareAndSet`. */
export interface KvCompared {
  /** Whether the key had the expected version. */
  readonly done: boolean;
  /** The key's version after the call, or 0 if the key does not exist. */
  readonly version: number;
}

/** Input of `transact`. */
export interface KvTransaction {
  /** Up to 1000 conditions, all of which must hold. */
  readonly checks?: readonly KvCheck[] | undefined;
  /** Up to 1000 writes, each to a different key. */
  readonly writes?: readonly (KvWrite | KvDelete)[] | undefined;
}

/** The result of `transact`. */
export interface KvTransacted {
  /** Whether every check held and all writes were made. Otherwise nothing was written. */
  readonly done: boolean;
  /** The version of all the writes, or 0 if a check failed. */
  readonly version: number;
}

/** Input of `increment`. */
export interface KvIncrement {
  /** The key of the counter, which is stored as decimal text. A missing key counts as 0. */
  readonly key: string;
  /** A safe integer, which may be negative. Default: 1. */
  readonly by?: number | undefined;
  /** The TTL in milliseconds. It applies only if the key has no expiry yet, so later increments do not extend it. */
  readonly ttlMs?: number | undefined;
  /** As in `put`. It applies when `ttlMs` does. */
  readonly neverEarly?: boolean | undefined;
}

/** The result of `increment`. */
export interface KvCounter {
  /** The counter after the increment. */
  readonly value: number;
  /** The key's new version. */
  readonly version: number;
  /** Milliseconds until the counter expires. Absent if it has no TTL. */
  readonly expiresInMs?: number;
}

/** The result of `getWithTtl`. */
export interface KvExpiring extends KvVersioned {
  /** Milliseconds until the key expires. Absent if it has no TTL. */
  readonly expiresInMs?: number;
  /** Set if the key ends with a session. */
  readonly ephemeral?: true;
}

/** The result of `deletePrefix` and `forgetFences`. */
export interface KvDeleted {
  /** How many were deleted. */
  readonly deleted: number;
  /** Whether the command stopped at its limit. A client repeats the command, so its result has `false`. */
  readonly more: boolean;
}

/** Input of `scan`. */
export interface KvScan {
  /** Reads the keys that begin with this. */
  readonly prefix: string;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  /**
   * The `version` of the previous page, or 0 for a first page. If the node has pinned that version, the page has it
   * too. Otherwise the page has the current version, which the node pins for the following pages.
   */
  readonly at?: number | undefined;
}

/** A page of `scan`. */
export interface KvScanned extends KvPage {
  /** The page reflects exactly the changes through this version. */
  readonly version: number;
}

/** Input of `changes`. */
export interface KvChangesAfter {
  /** Reads the changes of the keys that begin with this. */
  readonly prefix: string;
  /** The `version` of a `scan` or of the previous `changes`. */
  readonly after: number;
  /** How many changes to leave out, after a `partial` page. Default: 0. */
  readonly skip?: number | undefined;
  /** Whether a page without changes keeps `version` at `after`, so that the result does not depend on other keys. */
  readonly steady?: boolean | undefined;
}

/** The commands of `kv`. */
export type KvCommands = {
  /**
   * Sets a key, and returns its new version. The call replaces the key's value, expiry and owner.
   * @example
   * ```ts
   * await app.kv.put({ key: "login/ada", value: "active", ttlMs: 3_600_000 });
   * ```
   * @throws {ViewstampError} `Fenced` if the key has been written with a higher `fence`
   */
  readonly put: Command<KvState, KvPut, { readonly version: number }>;
  /**
   * Deletes a key, and returns whether it existed.
   * @param key
   * @example
   * ```ts
   * await app.kv.delete("login/ada");
   * ```
   */
  readonly delete: Command<KvState, string, boolean>;
  /**
   * Sets or deletes a key if it has the expected version. Otherwise the result has `done: false`.
   * @example
   * ```ts
   * const version = (await app.kv.get("theme"))?.version ?? 0;
   * const { done } = await app.kv.compareAndSet({ key: "theme", version, value: "dark" });
   * ```
   * @throws {ViewstampError} `InvalidInput` if the key has a TTL or is ephemeral, and a write has neither `keep` nor
   * `ttlMs`
   */
  readonly compareAndSet: Command<KvState, KvCompareAndSet, KvCompared>;
  /**
   * Makes all writes if all checks hold, and otherwise none.
   * @example
   * ```ts
   * const { done } = await app.kv.transact({
   *   checks: [{ key: "names/ada", version: 0 }],
   *   writes: [{ key: "names/ada", value: "7" }, { key: "users/7", value: "ada" }],
   * });
   * ```
   * @throws {ViewstampError} `Fenced` as in `put`; `InvalidInput` as in `compareAndSet`
   */
  readonly transact: Command<KvState, KvTransaction, KvTransacted>;
  /**
   * Adds to a counter, and returns the result.
   * @example
   * ```ts
   * const { value } = await app.kv.increment({ key: "visits" });
   * ```
   * @throws {ViewstampError} `InvalidInput` if the stored value or the sum is not a safe integer
   */
  readonly increment: Command<KvState, KvIncrement, KvCounter>;
  /**
   * Deletes all keys that begin with a prefix, in atomic batches of 1000. An empty prefix is refused.
   *
   * If a later batch fails, the error has `outcomeUnknown`. Repeat the call in that case.
   *
   * A connected client's later writes under the prefix wait until the last batch has ended, so they are not deleted.
   * Whatever lets others go on waits behind those writes: a lock's release, a job, a step's record, a message, or a
   * command of your own machine. Writes to other keys wait only until a second batch begins, and reads never wait. Keys
   * that another client or an edge client writes meanwhile may be deleted.
   * @param prefix
   */
  readonly deletePrefix: Command<KvState, string, KvDeleted>;
  /**
   * Forgets the fencing tokens of the deleted keys that begin with a prefix. Stale writers can then recreate them.
   * @param prefix
   */
  readonly forgetFences: Command<KvState, string, KvDeleted>;
};

/** The queries of `kv`. */
export type KvQueries = {
  /**
   * The value and version of a key, or `undefined` if it does not exist.
   * @param key
   * @example
   * ```ts
   * const theme = (await app.kv.get("theme"))?.value ?? "light";
   * ```
   */
  readonly get: Query<KvState, string, KvVersioned | undefined>;
  /**
   * Like `get`, with the time until the key expires.
   * @param key
   */
  readonly getWithTtl: Query<KvState, string, KvExpiring | undefined>;
  /**
   * Reads up to 1000 keys atomically. The results are in the order of the keys.
   * @param keys
   * @example
   * ```ts
   * const [theme, language] = await app.kv.getMany(["theme", "language"]);
   * ```
   * @throws {ViewstampError} `InvalidInput` if the values have more than 224 KiB together
   */
  readonly getMany: Query<KvState, readonly string[], (KvVersioned | undefined)[]>;
  /**
   * All keys that begin with a prefix, or with `limit` one page of them. Beyond 16 MiB the call is refused; `entriesOf`
   * from `viewstamp/kv` reads any number. A short or empty page may not be the last, so go on while it has a `next`.
   *
   * The keys are read in pages, and writes can happen between two pages. A key that exists throughout appears exactly
   * once, and any other key at most once. To get all keys as they were at one moment, take the first batch of a
   * `watch`.
   *
   * `list.live` runs again after a write to any key, and rejects if the keys outgrow one page. Prefer `watch` to follow
   * a prefix.
   *
   * @example
   * ```ts
   * const { entries } = await app.kv.list({ prefix: "users/" });
   * ```
   */
  readonly list: Query<KvState, KvList, KvPage, KvWanted>;
  /** A page of the keys under a prefix, with the version from which `changes` continues. `watch` is built on it. */
  readonly scan: Query<KvState, KvScan, KvScanned>;
  /** The changes under a prefix after a version, or `undefined` if they are no longer known. `watch` is built on it. */
  readonly changes: Query<KvState, KvChangesAfter, KvChanges | undefined>;
};
