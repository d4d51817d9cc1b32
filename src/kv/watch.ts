/**
 * `watch` of `kv` clients: a snapshot of a prefix and then its changes, pulled through the `scan` and `changes` queries
 * (docs/guides/watch.md).
 * @module
 */
import type { ClientCore, LiveOptions } from "../client/contract.ts";
import { LIVE_OPTION_NAMES, type Puller, subscription } from "../client/live.ts";
import { invalid, refuseUnknown, shownValue } from "../client/options.ts";
import { encodeReply } from "../protocol/calls.ts";
import { fingerprintOf } from "../protocol/fingerprint.ts";
import type { KvScanned } from "./calls.ts";
import type { KvChange, KvChanges } from "./history.ts";
import { type KvEntry, MAX_KEY_LENGTH } from "./values.ts";

/** The options of `watch`. */
export interface KvWatchOptions extends LiveOptions {
  /** Watches the keys that begin with this. Default: all keys. */
  readonly prefix?: string | undefined;
  /**
   * Resumes an earlier watch of the same prefix after the `version` of its last batch. The first batch is then a snapshot
   * only if the changes since that version are no longer known.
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

/** The methods of a `kv` client in addition to its commands and queries. */
export interface KvMethods {
  /**
   * Yields a snapshot of the keys under a prefix, then their changes: in order, each once, without gaps, and never part
   * of a transaction. The watch resumes by itself after a reconnect or fail-over. A watcher that falls too far behind
   * gets a new snapshot. The iteration ends when the signal aborts or the client closes.
   *
   * @example
   * ```ts
   * for await (const batch of client.watch({ prefix: "config/" })) {
   *   console.log(batch.type === "snapshot" ? batch.entries : batch.changes);
   * }
   * ```
   *
   * @throws {ViewstampError} `InvalidOptions`, at once. The iteration can throw `Unauthorized`, `Forbidden`,
   * `QuotaExceeded` or `Timeout`, and `WrongProtocol` or `WrongMachine` until all nodes are upgraded.
   */
  watch(options?: KvWatchOptions): AsyncGenerator<KvWatchBatch, void, undefined>;
}

/** The part of the type of `kv` that gives its clients `watch`. */
export interface KvClientParts {
  /** The parts that run in clients. */
  readonly client: { readonly methods: (core: never) => KvMethods };
}

const OPTION_NAMES = ["prefix", "after", "onProgress", ...LIVE_OPTION_NAMES];

/** `snapshot restore` and `recover` continue the log at least twice this many indexes later, unless told otherwise. */
const RESTORE_GAP = 2 ** 31;

/** The parameter is a `ClientCore`, which is not a public type. */
export function methodsOf(core: never): KvMethods {
  return { watch: (options) => watch(core, options) };
}

export function watch(core: ClientCore, options: KvWatchOptions = {}): AsyncGenerator<KvWatchBatch, void, undefined> {
  refuseUnknown(options, OPTION_NAMES, "watch");
  const { prefix = "", after, onProgress } = options;
  if (typeof prefix !== "string" || prefix.length > MAX_KEY_LENGTH) {
    const text = `prefix must be a string of at most ${MAX_KEY_LENGTH} characters, not ${shownValue(prefix)}`;
    throw invalid(text, { option: "prefix" });
  }
  if (after !== undefined && !(Number.isSafeInteger(after) && after >= 0))
    throw invalid(`after must be the version of a batch, not ${shownValue(after)}`, { option: "after" });
  if (onProgress !== undefined && typeof onProgress !== "function")
    throw invalid(`onProgress must be a function, not ${shownValue(onProgress)}`, { option: "onProgress" });
  // Outside the client's own call stack, so that an exception in it cannot disturb the connection.
  const progressed = onProgress && ((version: number): void => void Promise.resolve(version).then(onProgress));
  return subscription(core, "kv", options, (pull) => new Watcher(pull, prefix).batches(after, progressed));
}

class Watcher {
  readonly #pull: Puller;
  readonly #prefix: string;
  /** Every change under the prefix through this log index has been read. */
  #position = 0;

  constructor(pull: Puller, prefix: string) {
    this.#pull = pull;
    this.#prefix = prefix;
  }

  async *batches(after: number | undefined, onProgress?: (version: number) => void): AsyncGenerator<KvWatchBatch> {
    this.#position = after ?? 0;
    let changes = after === undefined ? undefined : await this.#read(after + RESTORE_GAP);
    for (;;) {
      if (changes === undefined) yield await this.#snapshot();
      else if (changes.length > 0) yield { type: "changes", version: changes.at(-1)!.version, changes };
      changes = await this.#wait(onProgress);
    }
  }

  /**
   * The pages are read at different versions. After each page the changes since the previous one are applied, so the
   * result is the state at one version, and the history need only cover the time between two pages.
   */
  async #snapshot(): Promise<KvSnapshotBatch> {
    const entries = new Map<string, KvEntry>();
    let after: string | undefined;
    for (;;) {
      const page = (await this.#pull("scan", { prefix: this.#prefix, after })).value as KvScanned;
      if (after === undefined) this.#position = page.version;
      for (const entry of page.entries) entries.set(entry.key, entry);
      const isConsistent = await this.#applyThrough(page.version, entries);
      if (isConsistent && page.next === undefined) break;
      if (!isConsistent) entries.clear();
      after = isConsistent ? page.next : undefined;
    }
    const sorted = [...entries.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
    return { type: "snapshot", version: this.#position, entries: sorted };
  }

  /** Returns `false` if the changes are no longer known. */
  async #applyThrough(target: number, entries: Map<string, KvEntry>): Promise<boolean> {
    while (this.#position < target) {
      const changes = await this.#read();
      if (changes === undefined) return false;
      for (const { key, value, version } of changes) {
        if (value === undefined) entries.delete(key);
        else entries.set(key, { key, value, version });
      }
    }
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
    // The history has moved on while the prefix was quiet. It may still reach the last index that is known to be quiet.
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
