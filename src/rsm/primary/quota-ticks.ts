/**
 * The ticks by which the primary tells every replica what to do about memory (docs/internals/memory.md). Heaps differ,
 * so no replica may consult its own in execution.
 * @module
 */
import { SHORTAGE } from "../../protocol/heap-shares.ts";
import type { QuotaTick } from "../../protocol/machine-memory.ts";
import { hasFeature } from "../../protocol/machine-versions.ts";
import { droppableLimits, type Usage } from "../../quota/free-quota.ts";
import { isAlike, newRunningLimit, shortageOf } from "../../quota/shortage.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"state" | "meter" | "log">;

export class QuotaTicks {
  readonly #node: Dependencies;
  /** The last tick of each kind that this view has appended. */
  #dropSeqno = 0;
  #shortageSeqno = 0;
  #runningSeqno = 0;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** A tick that must be the next entry. */
  take(usage: Usage): QuotaTick | undefined {
    return this.#takeShortage(usage) ?? this.#takeRunningLimit(usage) ?? this.#takeDrop(usage);
  }

  #takeShortage(usage: Usage): QuotaTick | undefined {
    const { state, log } = this.#node;
    const { work } = usage.counted;
    if (work === undefined || this.#shortageSeqno > state.appliedSeqno) return undefined;
    const shortage = shortageOf(usage, work);
    if (isAlike(shortage, work.shortage) || !hasFeature(state.versions, "shortages")) return undefined;
    this.#shortageSeqno = log.end + 1;
    return { shortage: shortage ?? null };
  }

  #takeRunningLimit(usage: Usage): QuotaTick | undefined {
    const { state, log } = this.#node;
    const maxRunningBytes = this.#runningSeqno > state.appliedSeqno ? undefined : newRunningLimit(usage);
    if (maxRunningBytes === undefined) return undefined;
    this.#runningSeqno = log.end + 1;
    return { maxRunningBytes };
  }

  /** One such tick is in flight at a time, unless they fall behind; then one follows every other entry. */
  #takeDrop(usage: Usage): QuotaTick | undefined {
    const { state, log } = this.#node;
    const { maxBytes, reserveBytes } = droppableLimits(usage);
    const excess = usage.counted.droppableBytes - maxBytes;
    if (excess <= 0) return undefined;
    if (this.#dropSeqno > state.appliedSeqno && (excess < reserveBytes || this.#dropSeqno === log.end))
      return undefined;
    this.#dropSeqno = log.end + 1;
    return { keepBytes: Math.floor(maxBytes - reserveBytes * SHORTAGE.slack) };
  }
}
