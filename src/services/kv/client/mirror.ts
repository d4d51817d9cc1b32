/**
 * `mirror` of `kv` clients: a copy of a prefix in memory that knows how old it can be (docs/guides/watch.md).
 *
 * A watch keeps the copy current but proves nothing: it is also silent when the primary is cut off. The proof is a
 * probe, a linearizable query. Its answer names a log index that includes every write acknowledged before the probe was
 * sent. Once the copy has reached that index, it is no older than that moment.
 * @module
 */

import { firstOf, sleep, unlessAborted } from "../../../kernel/client/aborts.ts";
import { checkFields } from "../../../kernel/client/argument-checks.ts";
import type { CallOptions, ClientCore, LiveOptions } from "../../../kernel/client/contract.ts";
import { Handlers } from "../../../kernel/client/handlers.ts";
import { subscription } from "../../../kernel/client/live.ts";
import { checkCallOptions } from "../../../kernel/client/options.ts";
import { SuspendAwareClock } from "../../../kernel/client/session/trust.ts";
import { ViewstampError } from "../../../kernel/protocol/errors.ts";
import { checkOption, MAX_TIMEOUT_MS, shownValue } from "../../../kernel/protocol/option-checks.ts";
import type { KvChanges } from "../history.ts";
import type { KvEntry, KvVersioned } from "../values.ts";
import { keepRunning } from "./keep-running.ts";
import { checkPrefix, type KvWatchBatch, Watcher } from "./watch.ts";

/** The options of `mirror`. */
export interface KvMirrorOptions {
  /** Mirrors the keys that begin with this. Default: all keys. */
  readonly prefix?: string | undefined;
  /**
   * Reads throw `Stale` when the copy may be older than this many milliseconds, at least 50. With `Infinity` they never
   * do.
   * @default 10000
   */
  readonly maxStaleMs?: number | undefined;
}

/** The keys under a prefix, in memory. The copy is always a state that the store had, and never goes back. */
export interface KvMirror {
  /**
   * The value and version of a key, or `undefined`, as `client.get` returns them. The key includes the prefix.
   *
   * An expired key stays in the mirror until the cluster has deleted it.
   *
   * @throws {ViewstampError} `Stale`, `Closed`, or `InvalidInput` for a key outside the prefix
   */
  get(key: string): KvVersioned | undefined;
  /**
   * All entries, in the order of their keys.
   * @throws {ViewstampError} `Stale` or `Closed`
   */
  entries(): KvEntry[];
  /**
   * The copy includes every write that was acknowledged more than this many milliseconds ago.
   *
   * A mirror checks with the cluster at intervals of a third of `maxStaleMs`, and at least every 5 s. Even in a healthy
   * mirror, this value rises to the length of that interval.
   */
  readonly ageMs: number;
  /** Calls `listener` after each change of the copy. Returns a function that removes the listener. */
  subscribe(listener: (batch: KvWatchBatch) => void): () => void;
  /**
   * Resolves when the copy includes every write that was acknowledged before this call. `timeoutMs` defaults to 30 s.
   */
  sync(options?: CallOptions): Promise<void>;
  /** Stops following the store. Later reads throw `Closed`. The client stays open. */
  close(): Promise<void>;
  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

const DEFAULT_MAX_STALE_MS = 10_000;
const DEFAULT_SYNC_MS = 30_000;
const MIN_STALE_MS = 50;
const MAX_PROBE_INTERVAL_MS = 5000;

export async function mirror(
  core: ClientCore,
  options: KvMirrorOptions = {},
  callOptions: CallOptions = {},
): Promise<KvMirror> {
  checkFields(options, ["prefix", "maxStaleMs"], "mirror");
  const { prefix = "", maxStaleMs = DEFAULT_MAX_STALE_MS } = options;
  checkPrefix(prefix);
  const isValid = typeof maxStaleMs === "number" && maxStaleMs >= MIN_STALE_MS;
  checkOption(isValid, "maxStaleMs", `a number from ${MIN_STALE_MS}, or Infinity`, maxStaleMs);
  checkCallOptions(callOptions);
  const copy = new Mirror(core, prefix, maxStaleMs);
  await copy.start(callOptions);
  return copy;
}

/** A probe whose log index the copy has yet to reach. */
interface Waiter {
  readonly index: number;
  readonly resolve: () => void;
}

class Mirror implements KvMirror {
  readonly #core: ClientCore;
  /** The copy also ages while the host is suspended. */
  readonly #clock: SuspendAwareClock;
  readonly #prefix: string;
  readonly #maxStaleMs: number;
  readonly #entries = new Map<string, KvVersioned>();
  readonly #listeners: Handlers<[KvWatchBatch]>;
  readonly #waiters = new Set<Waiter>();
  readonly #closing = new AbortController();
  /** The copy reflects exactly the log through this index. */
  #position = 0;
  /** The copy includes every write that was acknowledged before this time. */
  #confirmedAt: number;
  /** Why the copy may be out of date. */
  #problem: ViewstampError | undefined;

  constructor(core: ClientCore, prefix: string, maxStaleMs: number) {
    this.#core = core;
    this.#clock = SuspendAwareClock.of(core.environment);
    this.#prefix = prefix;
    this.#maxStaleMs = maxStaleMs;
    this.#listeners = new Handlers(core.environment);
    // The queries that read the first snapshot are linearizable, and are all sent after this moment.
    this.#confirmedAt = this.#clock.earliest();
  }

  async start(options: CallOptions): Promise<void> {
    const first = await this.#follow(undefined, options).next();
    options.signal?.throwIfAborted();
    if (first.done === true) throw closed();
    const { signal } = this.#closing;
    const report = (problem: ViewstampError | undefined): void => void (this.#problem = problem);
    const forEver = { signal, timeoutMs: Number.POSITIVE_INFINITY, onTrouble: report };
    const follow = async (): Promise<void> => {
      for await (const _ of this.#follow(this.#position, forEver));
      throw closed();
    };
    const probe = async (): Promise<void> => {
      const intervalMs = Math.min(this.#maxStaleMs / 3, MAX_PROBE_INTERVAL_MS);
      await sleep(this.#core.environment, Math.max(0, intervalMs - this.ageMs), signal);
      await this.#probe(forEver);
    };
    for (const step of [follow, probe]) void keepRunning(this.#core, signal, report, step).then(() => this.close());
    try {
      if (this.#isStale) await this.sync(options);
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  get ageMs(): number {
    return this.#clock.earliest() - this.#confirmedAt;
  }

  get(key: string): KvVersioned | undefined {
    if (typeof key !== "string" || !key.startsWith(this.#prefix)) {
      const text = `a key of this mirror must begin with ${JSON.stringify(this.#prefix)}, unlike ${shownValue(key)}`;
      throw new ViewstampError("InvalidInput", text);
    }
    this.#checkFresh();
    const found = this.#entries.get(key);
    return found && copyOf(found);
  }

  entries(): KvEntry[] {
    this.#checkFresh();
    return [...this.#entries.keys()].sort().map((key) => ({ key, ...copyOf(this.#entries.get(key)!) }));
  }

  subscribe(listener: (batch: KvWatchBatch) => void): () => void {
    checkOption(typeof listener === "function", "listener", "a function", listener);
    return this.#listeners.add(listener);
  }

  async sync(options: CallOptions = {}): Promise<void> {
    checkCallOptions(options);
    const { timeoutMs = DEFAULT_SYNC_MS } = options;
    const ended = firstOf([options.signal, this.#closing.signal]);
    const timer = timeoutMs > MAX_TIMEOUT_MS ? undefined : this.#core.environment.setTimer(timeoutMs, ended.abort);
    const probeOptions = { signal: ended.signal, timeoutMs: Number.POSITIVE_INFINITY };
    try {
      await this.#probe(probeOptions);
      // A probe that has waited through an outage is old when it is answered.
      if (this.#isStale) await this.#probe(probeOptions);
    } catch (error) {
      if (!ended.signal.aborted) throw error;
      options.signal?.throwIfAborted();
      if (this.#closing.signal.aborted) throw closed();
      throw new ViewstampError("Timeout", `the mirror did not catch up within ${timeoutMs} ms`, this.#details());
    } finally {
      timer?.cancel();
      ended.release();
    }
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#entries.clear();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Applies the batches of a watch, and yields after each. */
  #follow(after: number | undefined, options: LiveOptions): AsyncGenerator<void, void, undefined> {
    const advance = (position: number): void => this.#advance(position);
    const apply = (batch: KvWatchBatch, position: number): void => this.#apply(batch, position);
    const prefix = this.#prefix;
    return subscription(this.#core, "kv", options, async function* (pull) {
      const watcher = new Watcher(pull, prefix);
      for await (const batch of watcher.batches(after, advance)) yield apply(batch, watcher.position);
    });
  }

  #apply(batch: KvWatchBatch, position: number): void {
    if (this.#closing.signal.aborted) return;
    if (batch.type === "snapshot") this.#entries.clear();
    for (const { key, value, version } of batch.type === "snapshot" ? batch.entries : batch.changes) {
      if (value === undefined) this.#entries.delete(key);
      else this.#entries.set(key, copyOf({ value, version }));
    }
    this.#advance(position);
    this.#listeners.call(batch);
  }

  #advance(position: number): void {
    this.#position = position;
    for (const { index, resolve } of this.#waiters) if (index <= position) resolve();
  }

  async #probe(options: LiveOptions): Promise<void> {
    const sentAt = this.#clock.earliest();
    const after = this.#position;
    const { value, at } = await this.#core.pull("kv", "changes", { prefix: this.#prefix, after }, options);
    // A complete page names the last change under the prefix, which the watch reaches sooner than the end of the log.
    const page = value as KvChanges | undefined;
    const index = page?.more === false ? (page.changes.at(-1)?.version ?? after) : at;
    if (this.#position < index) await this.#reach(index, options.signal);
    this.#confirmedAt = Math.max(this.#confirmedAt, sentAt);
    this.#problem = undefined;
  }

  async #reach(index: number, signal: AbortSignal | undefined): Promise<void> {
    let waiter!: Waiter;
    const reached = new Promise<void>((resolve) => this.#waiters.add((waiter = { index, resolve })));
    await unlessAborted(reached, signal).finally(() => this.#waiters.delete(waiter));
  }

  get #isStale(): boolean {
    return this.ageMs > this.#maxStaleMs;
  }

  #checkFresh(): void {
    if (this.#closing.signal.aborted) throw closed();
    if (!this.#isStale) return;
    const details = this.#details();
    const text =
      `the mirror of ${JSON.stringify(this.#prefix)} was last confirmed ${Math.ceil(this.ageMs)} ms ago, and maxStaleMs is ` +
      `${this.#maxStaleMs}${details.cause === undefined ? "" : `: ${details.cause.message}`}`;
    throw new ViewstampError("Stale", text, details);
  }

  #details(): { readonly cause: ViewstampError | undefined; readonly data: { readonly ageMs: number } } {
    return { cause: this.#problem ?? this.#core.trouble, data: { ageMs: this.ageMs } };
  }
}

/** A reader may change the bytes that it gets, as it may those from `client.get`. */
function copyOf({ value, version }: KvVersioned): KvVersioned {
  return { value: typeof value === "string" ? value : value.slice(), version };
}

function closed(): ViewstampError {
  return new ViewstampError("Closed", "the mirror or its client is closed");
}
