/**
 * In-process fencing: remembers the highest token for each resource and refuses lower ones.
 * @module
 */

import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { shownValue } from "../../../kernel/protocol/option-checks.ts";
import { quoted } from "../client/errors.ts";
import { withJson } from "../client/inspect.ts";
import type { LockMode } from "../machine/messages.ts";

/** The token and mode of a writer. A held lock can be passed directly. */
export interface FenceHolder {
  /** The fencing token of the lock. */
  readonly token: bigint;
  /** Default `exclusive`. */
  readonly mode?: LockMode;
}

/** The highest tokens seen for one key. `JSON.stringify` writes them as strings. */
export interface FenceMark {
  /** The key of the resource. */
  readonly key: string;
  /** The highest token of an exclusive holder, or 0. */
  readonly exclusive: bigint;
  /** The highest token of a shared holder, or 0. */
  readonly shared: bigint;
}

const UNSEEN = { exclusive: 0n, shared: 0n };
/** Tokens are below this (docs/guides/locks.md). */
const TOKENS_END = 2n ** 63n;

/**
 * Remembers the highest token for each key. Created by `fence()`.
 *
 * An exclusive holder is refused once any higher token has been seen. Shared holders run concurrently, so a shared
 * holder is refused only once a higher *exclusive* token has been seen.
 */
export class Fence {
  readonly #seen: Map<string, { exclusive: bigint; shared: bigint }> = new Map();

  /**
   * Starts from saved `marks`.
   * @throws {ViewstampError} `InvalidInput`
   */
  constructor(marks: Iterable<FenceMark> = []) {
    for (const { key, exclusive, shared } of marks) {
      if (exclusive !== 0n) this.#raise(key, readHolder(exclusive));
      if (shared !== 0n) this.#raise(key, readHolder({ token: shared, mode: "shared" }));
    }
  }

  /**
   * Refuses a stale token, and remembers a current one. The check and the write must be atomic, so do not `await`
   * between them.
   *
   * @example
   * ```ts
   * guard.check("invoice/42", lock);
   * invoices.set("invoice/42", total);
   * ```
   *
   * @throws {ViewstampError} `Fenced` for a stale token, with `key`, `token` and `greatest` in `data`; `InvalidInput`
   * for an invalid token
   */
  check(key: string, holder: FenceHolder | bigint): void {
    const given = readHolder(holder);
    const greatest = this.#blocking(key, given.mode);
    if (given.token < greatest) throw fencedError(key, given.token, greatest);
    this.#raise(key, given);
  }

  /**
   * Whether `check` would accept this holder. Changes nothing.
   * @throws {ViewstampError} `InvalidInput`
   */
  allows(key: string, holder: FenceHolder | bigint): boolean {
    const { token, mode } = readHolder(holder);
    return token >= this.#blocking(key, mode);
  }

  /** Forgets a key whose resource was permanently deleted. Stale writers are no longer refused for that key. */
  forget(key: string): void {
    this.#seen.delete(key);
  }

  /**
   * The state to save with the resource and to pass to `fence(marks)` after a restart. In JSON the tokens are strings;
   * convert them back with `BigInt`.
   */
  marks(): FenceMark[] {
    return [...this.#seen].map(([key, marks]) => withJson({ key, ...marks }));
  }

  /** The smallest token that is accepted. */
  #blocking(key: string, mode: LockMode): bigint {
    const { exclusive, shared } = this.#seen.get(key) ?? UNSEEN;
    return mode === "shared" || exclusive > shared ? exclusive : shared;
  }

  #raise(key: string, { token, mode }: Required<FenceHolder>): void {
    const seen = this.#seen.get(key) ?? { ...UNSEEN };
    if (token > seen[mode]) seen[mode] = token;
    this.#seen.set(key, seen);
  }
}

/**
 * Creates a guard for a resource in this process. The guard lives in memory: after a restart pass it the saved
 * `marks()`, or keep the token in the database with `fenceSql`.
 *
 * @example
 * ```ts
 * const guard = fence();
 * function write(key: string, value: string, lock: Lock): void {
 *   guard.check(key, lock); // throws `Fenced` if the token is stale
 *   table.set(key, value);
 * }
 * ```
 *
 * @throws {ViewstampError} `InvalidInput` for invalid marks
 */
export function fence(marks: Iterable<FenceMark> = []): Fence {
  return new Fence(marks);
}

/** @throws {ViewstampError} `InvalidInput` */
export function readHolder(holder: FenceHolder | bigint): Required<FenceHolder> {
  const { token, mode = "exclusive" } = typeof holder === "object" && holder !== null ? holder : { token: holder };
  if (typeof token !== "bigint" || token <= 0n || token >= TOKENS_END) {
    throw new ViewstampError(
      "InvalidInput",
      `a fencing token must be a bigint above 0 and below 2^63, not ${shownValue(token)}`,
    );
  }
  if (mode !== "exclusive" && mode !== "shared") {
    throw new ViewstampError("InvalidInput", `mode must be "exclusive" or "shared", not ${shownValue(mode)}`);
  }
  return { token, mode };
}

function fencedError(key: string, token: bigint, greatest: bigint): ViewstampError {
  const why = `the write to ${quoted(key)} was refused: token ${token} is older than token ${greatest}, so the lock was lost; acquire it again`;
  return new ViewstampError("Fenced", why, { data: withJson({ key, token, greatest }) });
}
