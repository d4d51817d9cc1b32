/**
 * Decides when to take a snapshot before the log's size calls for one, so that a restart has little to replay
 * (docs/internals/storage.md). Such a snapshot is optional, so it is taken only while snapshots are cheap and succeed.
 * @module
 */
import type { CoreOptions } from "../../protocol/options.ts";
import type { SaveCost } from "../events.ts";

/** The log must have grown by this share of `snapshotEveryBytes`, and by the size of the state. */
const MIN_INTERVALS = 1 / 16;

/** Every write waits for every member, so a node rests this many times a snapshot's `busyMs` before the next. */
const REST_FACTOR = 50;

/** Added to each entry's size, because even a short entry takes time to replay. */
const ENTRY_BYTES = 1024;

/** The minimum gap between a busy node's snapshots in `isDueByEntries`, since `busyMs` excludes the cost of syncs. */
const MIN_GAP_MS = 1000;

/** A node that has executed nothing for this long is unlikely to delay a request by saving. */
const IDLE_MS = 3000;

/** The entries that were executed since the newest snapshot. */
export interface Replay {
  readonly bytes: number;
  readonly entries: number;
}

/** How long recent snapshots blocked the node. `harmful` disables early snapshots until another snapshot is quick. */
type Pace = "unknown" | "quick" | "slowOnce" | "harmful";

export class EarlySaves {
  readonly #options: CoreOptions;
  #pace: Pace = "unknown";
  #restsUntil = Number.NEGATIVE_INFINITY;
  /** Like `#restsUntil`, but for `isDueByEntries`. The first gap begins when the process starts. */
  #gapEndsAt: number | undefined;
  #applied = 0;
  #idleAt = Number.POSITIVE_INFINITY;

  constructor(options: CoreOptions) {
    this.#options = options;
  }

  /** Whether this process has yet to learn how long a snapshot blocks it. */
  get isUntried(): boolean {
    return this.#pace === "unknown";
  }

  /** Call before `isDue` and `isDueByEntries`. */
  executedThrough(seqno: number, now: number): void {
    if (seqno !== this.#applied) this.#idleAt = now + IDLE_MS;
    this.#applied = seqno;
    this.#gapEndsAt ??= now + MIN_GAP_MS;
  }

  isDue({ bytes }: Replay, stateBytes: number, now: number): boolean {
    return now >= this.#restsUntil && this.#isWorthSaving(bytes, stateBytes);
  }

  /** Like `isDue`, but adds `ENTRY_BYTES` per entry. An idle node need not wait, because it delays no request. */
  isDueByEntries(replay: Replay, stateBytes: number, now: number): boolean {
    const earliest = Math.min(this.#idleAt, this.#gapEndsAt ?? now);
    return now >= earliest && this.#isWorthSaving(weightOf(replay), stateBytes);
  }

  #isWorthSaving(replayBytes: number, stateBytes: number): boolean {
    const { scalesSnapshots, snapshotEveryBytes } = this.#options;
    if (scalesSnapshots !== true || this.#pace === "harmful") return false;
    return replayBytes >= Math.max(MIN_INTERVALS * snapshotEveryBytes, stateBytes);
  }

  /**
   * A pause of more than a heartbeat comes close to the silence that causes a view change. One such pause may be a
   * garbage collection, so it is tolerated unless it exceeds half of `suspectMs`.
   */
  saved({ pauseMs, busyMs }: SaveCost, now: number): void {
    const { heartbeatMs, suspectMs } = this.#options;
    const isRepeat = this.#pace === "slowOnce" || this.#pace === "harmful";
    if (pauseMs <= heartbeatMs) this.#pace = "quick";
    else this.#pace = isRepeat || pauseMs > suspectMs / 2 ? "harmful" : "slowOnce";
    this.#restsUntil = now + REST_FACTOR * busyMs;
    this.#gapEndsAt = now + Math.max(MIN_GAP_MS, REST_FACTOR * busyMs);
  }

  failed(): void {
    this.#pace = "harmful";
  }
}

function weightOf({ bytes, entries }: Replay): number {
  return bytes + ENTRY_BYTES * entries;
}
