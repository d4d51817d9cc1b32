/**
 * Tracks the node's long pauses and any divergence of its state in the last ten minutes, for `status`. The node's other
 * figures cover the time since its start, so they would still warn an operator weeks later.
 * @module
 */
import type { NodeStatus } from "../protocol/client-messages.ts";
import type { CoreEvent, StateWork } from "../rsm/events.ts";

export const RECENT_MS = 600_000;

export class RecentProblems {
  /** For each kind of work, the recent pauses that no later pause has exceeded, longest first. */
  readonly #pauses: Record<StateWork, { readonly ms: number; readonly at: number }[]> = { copy: [], restore: [] };
  #divergedAt = Number.NEGATIVE_INFINITY;

  stepped(event: CoreEvent, isDiverged: boolean, now: number): void {
    if (isDiverged) this.#divergedAt = now;
    if (event.type === "measured") this.paused(event.work, event.ms, now);
    else if (event.type === "snapshotSaved") this.paused("copy", event.pauseMs, now);
  }

  paused(work: StateWork, ms: number, now: number): void {
    this.#pauses[work] = [
      ...this.#pauses[work].filter((one) => one.ms > ms && now - one.at < RECENT_MS),
      { ms, at: now },
    ];
  }

  at(now: number): NonNullable<NodeStatus["recent"]> {
    const longest = (work: StateWork): number => this.#pauses[work].find(({ at }) => now - at < RECENT_MS)?.ms ?? 0;
    return {
      snapshotPauseMs: longest("copy"),
      restorePauseMs: longest("restore"),
      diverged: now - this.#divergedAt < RECENT_MS,
    };
  }
}
