/**
 * Collects a node's counters and histograms, for its metrics endpoint. They are updated after each event that the
 * replication logic handles, so they need no timer. They are not replicated.
 * @module
 */
import type { RefusalCode } from "../protocol/client-messages.ts";
import { REFUSAL_CODES } from "../protocol/codec/wire-client.ts";
import type { ErrorCode } from "../protocol/errors.ts";
import type { CoreEvent, Effect } from "../rsm/events.ts";

/** The upper bounds of the buckets, in milliseconds. */
const BOUNDS_MS: readonly number[] = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 10_000];

/** A distribution of durations, in the shape that Prometheus uses. */
export interface Distribution {
  /** For each bound, in rising order, how many durations did not exceed it. */
  readonly buckets: readonly (readonly [boundMs: number, count: number])[];
  readonly sumMs: number;
  readonly count: number;
}

class Histogram implements Distribution {
  readonly #counts = new Float64Array(BOUNDS_MS.length + 1);
  sumMs = 0;
  count = 0;

  observe(ms: number, times = 1): void {
    let at = 0;
    while (at < BOUNDS_MS.length && ms > BOUNDS_MS[at]!) at++;
    this.#counts[at]! += times;
    this.sumMs += ms * times;
    this.count += times;
  }

  get buckets(): Distribution["buckets"] {
    let below = 0;
    return BOUNDS_MS.map((boundMs, at) => {
      below += this.#counts[at]!;
      return [boundMs, below];
    });
  }
}

/** What the metrics read from the core after each step. */
export interface CoreProgress {
  readonly log?: { readonly end: number };
  readonly commit?: number;
  /** Whether the replica has diverged and is not repaired yet. */
  readonly isDiverged?: boolean;
  /** The view in which this node is the active primary. */
  readonly activeVid?: number | undefined;
}

/** The entries appended in one step: the last index, their number, and the time. */
interface Appended {
  readonly through: number;
  readonly entries: number;
  readonly at: number;
}

export class Metrics {
  /** On the primary: from appending an entry to committing it. */
  readonly commitLatency: Histogram = new Histogram();
  /** From handing a batch to the storage until it is durable. */
  readonly fsyncLatency: Histogram = new Histogram();
  /** How late the core's tick timer fired. */
  readonly eventLoopDelay: Histogram = new Histogram();
  /** The known codes start at 0, because Prometheus does not see the first increase of a series that did not exist. */
  readonly refusals: Map<string, number> = new Map(REFUSAL_CODES.map((code) => [code, 0]));
  viewChanges = 0;
  #knowsView = false;
  #logEnd = 0;
  /** The uncommitted entries of this view, oldest first, from index `#first` on. */
  #appended: Appended[] = [];
  #first = 0;
  #commit = 0;
  #committedAt = Number.NEGATIVE_INFINITY;

  /** Since when entries have waited with no commit at all. A cluster that is only slow keeps advancing this time. */
  get uncommittedSince(): number | undefined {
    const oldest = this.#appended[this.#first];
    return oldest && Math.max(oldest.at, this.#committedAt);
  }

  /** Counts a refused request or handshake. `Unauthorized` and `UNAUTHORIZED` are one series. */
  readonly refused = (code: RefusalCode | ErrorCode): void => {
    const name = this.refusals.has(code) ? code : code.replace(/(?<=[a-z])(?=[A-Z])/g, "_").toUpperCase();
    this.refusals.set(name, (this.refusals.get(name) ?? 0) + 1);
  };

  stepped(core: CoreProgress, event: CoreEvent, effects: readonly Effect[], now: number): void {
    // The entries that clients append in one event-loop iteration are counted together, at its end.
    if (event.type === "client" && effects.length === 0) return;
    const logEnd = core.log?.end ?? 0;
    for (const effect of effects) {
      if (effect.type === "answer") {
        const { message } = effect;
        if (message.type === "declined" || message.type === "requestRefused") this.refused(message.code);
      } else if (effect.type === "happened" && effect.what.event === "view") {
        // The first view is loaded or bootstrapped, so it does not count as a view change.
        if (this.#knowsView) this.viewChanges++;
        this.#knowsView = true;
        this.#forgetAppended(logEnd);
      }
    }
    this.#trackCommits(core, logEnd, now);
  }

  #trackCommits({ commit = 0, activeVid }: CoreProgress, logEnd: number, now: number): void {
    if (logEnd < this.#logEnd) this.#forgetAppended(logEnd);
    if (logEnd > this.#logEnd) this.#appended.push({ through: logEnd, entries: logEnd - this.#logEnd, at: now });
    this.#logEnd = logEnd;
    if (commit > this.#commit) this.#committedAt = now;
    this.#commit = commit;
    const appended = this.#appended;
    for (; this.#first < appended.length && appended[this.#first]!.through <= commit; this.#first++) {
      const { at, entries } = appended[this.#first]!;
      if (activeVid !== undefined) this.commitLatency.observe(now - at, entries);
    }
    if (this.#first * 2 <= appended.length) return;
    this.#appended = appended.slice(this.#first);
    this.#first = 0;
  }

  #forgetAppended(logEnd: number): void {
    this.#appended = [];
    this.#first = 0;
    this.#logEnd = logEnd;
  }
}
