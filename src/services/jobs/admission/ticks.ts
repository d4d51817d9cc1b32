/**
 * The ticks by which the primary tells every replica what to do about memory (docs/internals/resources.md). Heaps differ,
 * so no replica may consult its own in execution.
 * @module
 */
import type { LogPosition } from "../../../kernel/protocol/quota.ts";
import type { QuotaTick } from "../machine/quota/figures.ts";
import { SHORTAGE } from "../machine/quota/shares.ts";
import { droppableLimits, type Usage } from "./free-quota.ts";
import { isAlike, newRunningLimit, shortageOf } from "./shortage.ts";

export class QuotaTicks {
  readonly #log: LogPosition;
  readonly #takesShortages: () => boolean;
  /** The last tick of each kind that this view has appended. */
  #dropSeqno = 0;
  #shortageSeqno = 0;
  #runningSeqno = 0;
  /** The last tick that has lowered what begun jobs may store. */
  #loweringSeqno = 0;

  constructor(log: LogPosition, takesShortages: () => boolean) {
    this.#log = log;
    this.#takesShortages = takesShortages;
  }

  /** Whether a command that is appended now will meet a lower limit on begun jobs than the state shows. */
  get isLoweringLimit(): boolean {
    return this.#loweringSeqno > this.#log.applied();
  }

  /** A tick that must be the next entry. */
  take(usage: Usage): QuotaTick | undefined {
    return this.#takeShortage(usage) ?? this.#takeRunningLimit(usage) ?? this.#takeDrop(usage);
  }

  #takeShortage(usage: Usage): QuotaTick | undefined {
    const { work } = usage.jobs;
    if (work === undefined || this.#shortageSeqno > this.#log.applied()) return undefined;
    const shortage = shortageOf(usage, work);
    if (isAlike(shortage, work.shortage) || !this.#takesShortages()) return undefined;
    this.#shortageSeqno = this.#log.end() + 1;
    if (shortage && work.shortage && shortage.maxBegunBytes < work.shortage.maxBegunBytes)
      this.#loweringSeqno = this.#shortageSeqno;
    return { shortage: shortage ?? null };
  }

  #takeRunningLimit(usage: Usage): QuotaTick | undefined {
    const maxRunningBytes = this.#runningSeqno > this.#log.applied() ? undefined : newRunningLimit(usage);
    if (maxRunningBytes === undefined) return undefined;
    this.#runningSeqno = this.#log.end() + 1;
    return { maxRunningBytes };
  }

  /** One such tick is in flight at a time, unless they fall behind; then one follows every other entry. */
  #takeDrop(usage: Usage): QuotaTick | undefined {
    const { maxBytes, reserveBytes } = droppableLimits(usage);
    const excess = usage.jobs.droppableBytes - maxBytes;
    if (excess <= 0) return undefined;
    if (this.#dropSeqno > this.#log.applied() && (excess < reserveBytes || this.#dropSeqno === this.#log.end()))
      return undefined;
    this.#dropSeqno = this.#log.end() + 1;
    return { keepBytes: Math.floor(maxBytes - reserveBytes * SHORTAGE.slack) };
  }
}
