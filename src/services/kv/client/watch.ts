/**
 * `watch` of `kv` clients: a snapshot of a prefix and then its changes, pulled through the `scan` and `changes` queries
 * (docs/guides/watch.md).
 * @module
 */

import { checkFields } from "../../../kernel/client/argument-checks.ts";
import type { CallOptions, ClientCore, LiveOptions } from "../../../kernel/client/contract.ts";
import { LIVE_OPTION_NAMES, type Puller, subscription } from "../../../kernel/client/live.ts";
import { encodeReply } from "../../../kernel/protocol/calls.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { fingerprintOf } from "../../../kernel/protocol/fingerprint.ts";
import { checkOption } from "../../../kernel/protocol/option-checks.ts";
import type { KvScanned } from "../calls.ts";
import type { KvChange, KvChanges } from "../history.ts";
import { type KvEntry, MAX_KEY_LENGTH } from "../values.ts";
import { CATCH_UP_MS, type CatchUpOptions } from "./catch-up.ts";

/** The options of `watch`. */
export interface KvWatchOptions extends LiveOptions {
  /** Watches the keys that begin with this. Default: all keys. */
  readonly prefix?: string | undefined;
  /**
   * Resumes an earlier watch of the same prefix after the `version` of its last batch. The first batch is then a
   * snapshot only if the changes since that version are no longer known.
   *
   * A watch also begins with a snapshot after the cluster was restored from a backup. If your keys rarely change, save
   * the versions from `onProgress` too, because the last batch's version can be too old.
   */
  readonly after?: number | undefined;
  /**
   * Called now and then while nothing under the prefix changes, with a newer version to use as `after`. All changes
   * through that version have been yielded.
   */
  readonly onProgress?: ((version: number) => void) | undefined;
}

/** All keys under the prefix at one version. It replaces whatever the watcher had. */
export interface KvSnapshotBatch {
  /** Marks the batch as a snapshot. */
  readonly type: "snapshot";
  /** The entries reflect exactly the changes through this version. */
  readonly version: number;
  /** The entries in the order of their keys. */
  readonly entries: readonly KvEntry[];
}

/** The next changes under the prefix. A batch holds one or more whole transactions. */
export interface KvChangesBatch {
  /** Marks the batch as changes. */
  readonly type: "changes";
  /** The version of the last change. */
  readonly version: number;
  /** The changes in the order in which they were made. There is at least one. */
  readonly changes: readonly KvChange[];
}

/** What `watch` yields. */
export type KvWatchBatch = KvSnapshotBatch | KvChangesBatch;

const OPTION_NAMES = ["prefix", "after", "onProgress", ...LIVE_OPTION_NAMES];

/** `snapshot restore` and `recover` continue the log at least twice this many indexes later, unless told otherwise. */
const RESTORE_GAP = 2 ** 31;

/**
 * Reading a snapshot starts over only if the primary has neither the pinned version nor the changes since that version.
 */
const MAX_SNAPSHOT_ATTEMPTS = 10;

export function watch(
  core: ClientCore,
  options: KvWatchOptions & CatchUpOptions = {},
  callOptions?: CallOptions,
): AsyncGenerator<KvWatchBatch, void, undefined> {
  checkFields(options, OPTION_NAMES, "watch", { watch: 'kv.watch({ prefix: "users/" })' });
  const { prefix = "", after, onProgress } = options;
  checkPrefix(prefix);
  const isVersion = after === undefined || (Number.isSafeInteger(after) && after >= 0);
  checkOption(isVersion, "after", "the version of a batch", after);
  checkOption(onProgress === undefined || typeof onProgress === "function", "onProgress", "a function", onProgress);
  // The callback runs outside the client's own call stack, so that an exception from it cannot disturb the connection.
  const progressed = onProgress && ((version: number): void => void Promise.resolve(version).then(onProgress));
  const signal = options.signal ?? callOptions?.signal;
  const liveOptions = { ...options, signal, timeoutMs: options.timeoutMs ?? callOptions?.timeoutMs };
  const ms = options[CATCH_UP_MS];
  const limit = ms === undefined ? undefined : { ms, now: () => core.environment.now() };
  return subscription(core, "kv", liveOptions, (pull) => new Watcher(pull, prefix, limit).batches(after, progressed));
}

export function checkPrefix(prefix: unknown): void {
  const isPrefix = typeof prefix === "string" && prefix.length <= MAX_KEY_LENGTH;
  checkOption(isPrefix, "prefix", `a string of at most ${MAX_KEY_LENGTH} characters`, prefix);
}

/** See `CATCH_UP_MS`. */
interface CatchUpLimit {
  readonly ms: number;
  now(): number;
}

export class Watcher {
  readonly #pull: Puller;
  readonly #prefix: string;
  /** Every change under the prefix through this log index has been read. */
  #position = 0;
  readonly #limit: CatchUpLimit | undefined;
  /** With a limit: when the history ceased to reach the position. */
  #behindSince: number | undefined;

  constructor(pull: Puller, prefix: string, limit?: CatchUpLimit) {
    this.#pull = pull;
    this.#prefix = prefix;
    this.#limit = limit;
  }

  /** The log index that the batches so far reflect. Valid while the consumer handles a batch. */
  get position(): number {
    return this.#position;
  }

  async *batches(after: number | undefined, onProgress?: (version: number) => void): AsyncGenerator<KvWatchBatch> {
    this.#position = after ?? 0;
    let changes = after === undefined ? undefined : await this.#read(after + RESTORE_GAP);
    for (;;) {
      if (changes === undefined) yield await this.#snapshot();
      else if (changes.length > 0) yield { type: "changes", version: changes.at(-1)!.version, changes };
      else if (this.#position > (after ?? 0)) onProgress?.(this.#position);
      // A snapshot can take so long that the history has moved on again. The limit then spans the next one too.
      changes = await (this.#behindSince === undefined ? this.#wait(onProgress) : this.#read());
      if (changes !== undefined) this.#behindSince = undefined;
    }
  }

  get #isLate(): boolean {
    return this.#limit !== undefined && this.#limit.now() - this.#behindSince! >= this.#limit.ms;
  }

  async #snapshot(): Promise<KvSnapshotBatch> {
    this.#behindSince ??= this.#limit?.now();
    for (let attempt = 0; attempt < MAX_SNAPSHOT_ATTEMPTS || this.#limit !== undefined; attempt++) {
      // Most prefixes fit into one page, which needs no pinned version. Version 0 is never pinned, so asking for it
      // pins the current version.
      const entries = await this.#readPages(attempt === 0 ? undefined : 0);
      if (entries === undefined && this.#isLate) return this.#skip();
      if (entries === undefined) continue;
      const sorted = [...entries.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
      return { type: "snapshot", version: this.#position, entries: sorted };
    }
    throw new ViewstampError(
      "Overloaded",
      `the keys under ${JSON.stringify(this.#prefix.slice(0, 80))} change faster than this client can read them: ` +
        `their snapshot started over ${MAX_SNAPSHOT_ATTEMPTS} times; watch a smaller prefix, or move the client closer`,
    );
  }

  /** A scan past the last key gives the current version. */
  async #skip(): Promise<KvSnapshotBatch> {
    this.#position = (await this.#scan(`${this.#prefix}\uffff`, undefined)).version;
    return { type: "snapshot", version: this.#position, entries: [] };
  }

  /**
   * Asks for each page at the version of the previous one. If the primary has not pinned that version, the page is
   * newer, and the changes in between are applied. Returns `undefined` if those are no longer known, or the time is up.
   */
  async #readPages(firstAt: number | undefined): Promise<Map<string, KvEntry> | undefined> {
    const entries = new Map<string, KvEntry>();
    let page = await this.#scan(undefined, firstAt);
    this.#position = page.version;
    for (;;) {
      for (const entry of page.entries) entries.set(entry.key, entry);
      if (page.next === undefined) return entries;
      if (this.#isLate) return undefined;
      page = await this.#scan(page.next, page.version);
      if (!(await this.#applyThrough(page.version, entries))) return undefined;
    }
  }

  async #scan(after: string | undefined, at: number | undefined): Promise<KvScanned> {
    return (await this.#pull("scan", { prefix: this.#prefix, after, at })).value as KvScanned;
  }

  /** Returns `false` if the changes are no longer known, or the time is up. */
  async #applyThrough(target: number, entries: Map<string, KvEntry>): Promise<boolean> {
    while (this.#position < target) {
      const changes = this.#isLate ? undefined : await this.#read();
      if (changes === undefined) return false;
      for (const { key, value, version } of changes) {
        if (version > target) break;
        if (value === undefined) entries.delete(key);
        else entries.set(key, { key, value, version });
      }
    }
    this.#position = target;
    return true;
  }

  /** Waits until there are changes after the position. `undefined` means that they are no longer known. */
  async #wait(onProgress?: (version: number) => void): Promise<readonly KvChange[] | undefined> {
    const after = this.#position;
    const nothing: KvChanges = { version: after, changes: [], more: false };
    const known = fingerprintOf(encodeReply({ type: "ok", value: nothing }));
    const onUnchanged = (at: number): void => {
      if (at <= this.#position) return;
      this.#position = at;
      onProgress?.(at);
    };
    const input = { prefix: this.#prefix, after, steady: true };
    const { value, at, unchangedAt } = await this.#pull("changes", input, { known, onUnchanged });
    if (value !== undefined) return this.#completed(value as KvChanges, at);
    // Old history was dropped while nothing under the prefix changed. The history may still reach back to the last
    // index at which the prefix was known to be unchanged.
    this.#position = Math.max(this.#position, unchangedAt);
    return this.#position > after ? this.#read() : undefined;
  }

  /** The next whole transactions after the position, without waiting. */
  async #read(maxAt = Number.POSITIVE_INFINITY): Promise<readonly KvChange[] | undefined> {
    const { value, at } = await this.#pull("changes", { prefix: this.#prefix, after: this.#position });
    // A position beyond the log comes from another cluster. One from before a restore may include writes that are lost.
    const isForeign = at < this.#position || at > maxAt;
    return value === undefined || isForeign ? undefined : this.#completed(value as KvChanges, at);
  }

  /** Fetches the rest of a transaction that is larger than a page, and moves the position past the changes. */
  async #completed(first: KvChanges, firstAt: number): Promise<readonly KvChange[] | undefined> {
    const changes = [...first.changes];
    let page = first;
    let pageAt = firstAt;
    while (page.partial === true) {
      const input = { prefix: this.#prefix, after: this.#position, skip: changes.length };
      const { value, at } = await this.#pull("changes", input);
      if (value === undefined) return undefined;
      page = value as KvChanges;
      pageAt = at;
      for (const change of page.changes) changes.push(change);
    }
    this.#position = page.more ? page.version : pageAt;
    return changes;
  }
}
