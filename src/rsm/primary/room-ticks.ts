/**
 * The ticks by which the primary tells every replica what to do about memory (docs/internals/memory.md). Heaps differ, so
 * no replica may consult its own in execution.
 * @module
 */
import { RESERVES } from "../../protocol/heap-shares.ts";
import type { RoomTick, Shortage, Work } from "../../protocol/machine-memory.ts";
import { hasFeature } from "../../protocol/machine-versions.ts";
import type { Uses } from "../components.ts";
import { droppableLimits, leastRoomForJobs, roomForSteps, roomForWrites, type Usage } from "../state/quota.ts";

type Dependencies = Uses<"state" | "meter" | "log">;

/** A change of less than this part of a reserve is not worth an entry. */
const SLACK = 1 / 4;

export class RoomTicks {
  readonly #node: Dependencies;
  /** The last tick of each kind that this view has appended. */
  #dropSeqno = 0;
  #shortageSeqno = 0;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** A tick that must be the next entry. */
  take(usage: Usage): RoomTick | undefined {
    return this.#takeShortage(usage) ?? this.#takeDrop(usage);
  }

  #takeShortage(usage: Usage): RoomTick | undefined {
    const { state, log } = this.#node;
    const { work } = usage.counted;
    if (work === undefined || this.#shortageSeqno > state.appliedSeqno) return undefined;
    const shortage = shortageOf(usage, work);
    if (isAlike(shortage, work.shortage) || !hasFeature(state.versions, "shortages")) return undefined;
    this.#shortageSeqno = log.end + 1;
    return { shortage: shortage ?? null };
  }

  /** One such tick is in flight at a time, unless they fall behind; then one follows every other entry. */
  #takeDrop(usage: Usage): RoomTick | undefined {
    const { state, log } = this.#node;
    const { maxBytes, reserveBytes } = droppableLimits(usage);
    const excess = usage.counted.droppableBytes - maxBytes;
    if (excess <= 0) return undefined;
    if (this.#dropSeqno > state.appliedSeqno && (excess < reserveBytes || this.#dropSeqno === log.end))
      return undefined;
    this.#dropSeqno = log.end + 1;
    return { keepBytes: Math.floor(maxBytes - reserveBytes * SLACK) };
  }
}

/** Room is short from the first threshold, at which one queue with the whole backlog would take no more jobs. */
function shortageOf(usage: Usage, { begunBytes, shortage: logged }: Work): Shortage | undefined {
  const reserve = usage.quota * RESERVES.work;
  if (leastRoomForJobs(usage, false) > (logged ? reserve * SLACK : 0)) return undefined;
  const asSteps = (room: number): number => Math.floor(room / usage.outsideWeight);
  const reserveBytes = asSteps(reserve);
  // Other data that overshoots, or a node with a smaller quota, must not take the reserve from jobs that have begun.
  const promised = Math.min(logged?.maxBegunBytes ?? Infinity, begunBytes + reserveBytes);
  const maxBegunBytes = Math.max(promised, begunBytes + asSteps(roomForSteps(usage)));
  return { freeBytes: Math.max(0, asSteps(roomForWrites(usage))), reserveBytes, maxBegunBytes };
}

function isAlike(a: Shortage | undefined, b: Shortage | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  const change = Math.max(Math.abs(a.freeBytes - b.freeBytes), Math.abs(a.maxBegunBytes - b.maxBegunBytes));
  return a.reserveBytes === b.reserveBytes && change <= a.reserveBytes * SLACK;
}
