/**
 * Decides when a node takes a snapshot, from the sizes of its log and state, and from how the last attempt went.
 * @module
 */

import { timeout } from "../../config/timeouts.ts";
import type { Entry } from "../../protocol/entry.ts";
import type { CoreOptions } from "../../protocol/options.ts";
import type { Output } from "../output.ts";

/** The approximate size on disk of a record that is not an entry, such as a view with three members. */
const OTHER_RECORD_BYTES = 256;

/**
 * A snapshot rewrites the whole state, so by default it waits until the log has grown by this share of the state. A
 * restart must load and replay the log, so the wait is at most `MAX_INTERVALS` *intervals* of `snapshotEveryBytes`.
 */
const LOG_PER_STATE_BYTE = 1 / 2;
const MAX_INTERVALS = 4;

/**
 * Deleted data stays on disk until a snapshot replaces it. So a snapshot is due when the state has shrunk by this share
 * of its peak, and by half an interval. The delay waits for a bulk delete to end, or for the state to grow again.
 */
const SHRUNK_SHARE = 1 / 3;
const SHRUNK_FOR_MS = 5000;

/** A state of this many chunks, a megabyte or two, is encoded within a heartbeat. */
const QUICK_CHUNKS = 32;

/** The state's size is sampled after this time, or after the log has grown by this share of an interval. */
const SAMPLE_MS = 1000;
const SAMPLE_INTERVALS = 1 / 32;

/**
 * Why a snapshot is taken. Only a failed `required` snapshot makes the node unhealthy and delays the next attempt.
 * - `optional`: users' commands have paused.
 * - `early`: it shortens the replay.
 * - `earlyKeepingLog`: the same, but no entry is dropped, because a node that is away may need it.
 */
export type Need = "required" | "optional" | "early" | "earlyKeepingLog";

export class SnapshotPolicy {
  readonly #options: CoreOptions;
  readonly #output: Output;
  readonly #stateBytes: () => number;
  #sample = { at: Number.NEGATIVE_INFINITY, executedBytes: 0, stateBytes: 0 };
  /** The largest size of the state since it last counted as shrunk. */
  #peakBytes: number;
  #nearPeakAt: number | undefined;
  /** The log through this seqno contains much deleted data, so it is dropped as soon as a snapshot covers it. */
  shrunkAt = 0;
  /** The size of the entries executed since the newest snapshot, or since a later attempt that failed. */
  #sinceSnapshot = 0;
  /** `#sinceSnapshot` when the snapshot in progress began. */
  #beforeSaving = 0;
  #grownWhileSaved = 0;
  /** The total bytes executed, and what that total was at the log's base and when the last snapshot began. */
  #executedBytes = 0;
  #executedBefore: readonly [base: number, last: number] = [0, 0];
  /** `output.otherRecords` when the last snapshot or compaction began. */
  #otherRecordsBefore = 0;
  #isSaving = false;
  /** The value to restore to `#executedBefore` if the snapshot in progress fails. Unset for a `required` snapshot. */
  #beforeOptional: readonly [base: number, last: number] | undefined;
  #failure = "";
  /** A snapshot that covers this seqno is due, however short the log is. */
  #dueThrough = 0;
  /** The last upgrade, until its snapshot is due. */
  #upgrade: { readonly seqno: number; savesAt?: number } | undefined;
  #nextRetryAt = Number.NEGATIVE_INFINITY;
  /** The log is retained for a learner until this time. */
  retainUntil: number = Number.NEGATIVE_INFINITY;

  constructor(options: CoreOptions, output: Output, stateBytes: () => number) {
    this.#options = options;
    this.#output = output;
    this.#stateBytes = stateBytes;
    this.#peakBytes = stateBytes();
  }

  /** How many bytes the log has grown since the newest snapshot or the last compaction. */
  get grown(): number {
    return Math.max(this.#sinceSnapshot, (this.#output.otherRecords - this.#otherRecordsBefore) * OTHER_RECORD_BYTES);
  }

  /** The part of `grown` that was written before the newest snapshot could first be sent. */
  get grownWhileSaved(): number {
    return this.#grownWhileSaved;
  }

  /** Whether the log is too large to keep entries that the newest snapshot covers. */
  get isLogTooLarge(): boolean {
    return this.#isPostponed || this.#executedBytes - this.#executedBefore[0] > (this.#options.maxLogBytes ?? Infinity);
  }

  /** Whether the interval has passed, but the log is still small compared with the state. */
  get #isPostponed(): boolean {
    const { scalesSnapshots, snapshotEveryBytes, maxLogBytes = Infinity } = this.#options;
    const intervals = this.grown / snapshotEveryBytes;
    if (scalesSnapshots !== true || this.#isSaving || intervals < 1 || intervals >= MAX_INTERVALS) return false;
    const logBytes = this.#executedBytes - this.#executedBefore[1];
    return logBytes < Math.min(maxLogBytes, this.#sample.stateBytes * LOG_PER_STATE_BYTE);
  }

  /** The size of the entries that a restart would execute. */
  get replayBytes(): number {
    return Math.min(this.#sinceSnapshot, this.#executedBytes - this.#executedBefore[1]);
  }

  /** The size of the state when it was last read. */
  get stateBytes(): number {
    return this.#sample.stateBytes;
  }

  /**
   * True if a log with this many entries is shorter than an interval, so it can grow by another interval without a
   * compaction. False before this process's first snapshot, because the log's size in bytes is unknown until then.
   */
  isLogShort(entries: number): boolean {
    const { snapshotEveryBytes, snapshotEveryEntries = Infinity } = this.#options;
    const [base, last] = this.#executedBefore;
    return last > 0 && this.#executedBytes - base < snapshotEveryBytes && entries < snapshotEveryEntries;
  }

  get isSaving(): boolean {
    return this.#isSaving;
  }

  /** Why the last required attempt failed; empty if it did not, or a snapshot was saved since. */
  get failure(): string {
    return this.#failure;
  }

  executed(entry: Entry): void {
    const { snapshotEveryBytes, snapshotEveryEntries = Number.POSITIVE_INFINITY } = this.#options;
    // A small entry counts as more than its bytes, so every bound on the log's bytes also bounds its entries.
    this.#sinceSnapshot += Math.max(entry.bytes.length, Math.ceil(snapshotEveryBytes / snapshotEveryEntries));
    this.#executedBytes += entry.bytes.length;
    if (entry.kind === "upgrade") this.#upgrade = { seqno: entry.seqno };
  }

  /**
   * Schedules a snapshot after an upgrade, so that later builds can drop the older machine versions. The upgrade and
   * the snapshot may each block the node, so with a large state the snapshot is delayed to let heartbeats through. Call
   * before `isDue`, with the number of chunks in the newest snapshot.
   */
  followUpgrade(chunks: number, now: number): void {
    const upgrade = this.#upgrade;
    if (upgrade === undefined) return;
    upgrade.savesAt ??= now + (chunks > QUICK_CHUNKS ? 2 * this.#options.suspectMs : 0);
    if (now < upgrade.savesAt) return;
    this.#dueThrough = Math.max(this.#dueThrough, upgrade.seqno);
    this.#upgrade = undefined;
  }

  /** Call before `isDue`. */
  sampleState(applied: number, now: number): void {
    const { snapshotEveryBytes } = this.#options;
    const executedBytes = this.#executedBytes;
    const intervals = (executedBytes - this.#sample.executedBytes) / snapshotEveryBytes;
    if (now - this.#sample.at < SAMPLE_MS && intervals < SAMPLE_INTERVALS) return;
    const stateBytes = this.#stateBytes();
    this.#sample = { at: now, executedBytes, stateBytes };
    this.#peakBytes = Math.max(this.#peakBytes, stateBytes);
    if (!this.#isShrunk(stateBytes) || this.#nearPeakAt === undefined) this.#nearPeakAt = now;
    if (now - this.#nearPeakAt < SHRUNK_FOR_MS) return;
    this.#peakBytes = stateBytes;
    this.#nearPeakAt = now;
    this.#dueThrough = applied;
    this.shrunkAt = applied;
  }

  /** Called before the last snapshot. Checks now whether the state has shrunk, because a restart forgets the peak. */
  stopping(applied: number): void {
    if (this.#isShrunk(this.#stateBytes())) this.shrunkAt = applied;
  }

  #isShrunk(bytes: number): boolean {
    return this.#peakBytes - bytes >= Math.max(this.#peakBytes * SHRUNK_SHARE, this.#options.snapshotEveryBytes / 2);
  }

  /**
   * Called when a learner needs a newer snapshot. Retries a failed snapshot on a timer, because the log may not grow
   * until that learner is admitted.
   */
  needsNewer(applied: number, now: number): void {
    if (this.#failure === "" || now < this.#nextRetryAt) return;
    this.#nextRetryAt = now + timeout(this.#options, "snapshotRetry");
    this.#dueThrough = applied;
  }

  /** A replica that has diverged needs a snapshot that covers `seqno`, which this node has executed. */
  neededForRepair(seqno: number, now: number): void {
    if (this.#failure === "") this.#dueThrough = Math.max(this.#dueThrough, seqno);
    else this.needsNewer(seqno, now);
  }

  /** `newest` is the seqno of the newest snapshot. */
  isDue(newest: number): boolean {
    const hasGrown = this.grown >= this.#options.snapshotEveryBytes && !this.#isPostponed;
    return !this.#isSaving && (hasGrown || this.#dueThrough > newest);
  }

  /** The log is being compacted, with or without a new snapshot. */
  compacting(): void {
    this.#otherRecordsBefore = this.#output.otherRecords;
  }

  saving(need: Need): void {
    const [base, last] = this.#executedBefore;
    this.#beforeOptional = need === "required" ? undefined : this.#executedBefore;
    this.#isSaving = true;
    this.#executedBefore = [need === "earlyKeepingLog" ? base : last, this.#executedBytes];
    this.#beforeSaving = this.#sinceSnapshot;
  }

  /** `isNewest` is false if a snapshot from a peer has overtaken this one. */
  saved(isNewest: boolean): void {
    this.#isSaving = false;
    this.#failure = "";
    if (!isNewest) return;
    this.#sinceSnapshot -= this.#beforeSaving;
    this.#grownWhileSaved = this.#sinceSnapshot;
  }

  /**
   * A failed snapshot does not halt the node, because every replica would fail alike and the cluster would stop. The
   * log still has every entry, and the next attempt comes once it has grown by another interval.
   */
  failed(reason: string): void {
    this.#isSaving = false;
    if (this.#beforeOptional !== undefined) {
      this.#executedBefore = this.#beforeOptional;
      return;
    }
    this.#failure = reason;
    this.#sinceSnapshot -= this.#beforeSaving;
    this.#dueThrough = 0;
  }

  abandoned(): void {
    this.#isSaving = false;
  }

  /** A snapshot from a peer has replaced the state. */
  installed(): void {
    this.#peakBytes = 0;
    this.#failure = "";
    this.#sinceSnapshot = 0;
    this.#grownWhileSaved = 0;
  }
}
