/**
 * Tells `onError` if a step awaits a child that needs the concurrency slot of the step's own job. A running step keeps
 * that slot, so neither can go on. The check only reads, and changes no limit.
 *
 * The check does not see a child that a step awaits through an `async` function or a combinator from outside the step.
 * That looks the same as a child beside a slow step, which is healthy.
 * @module
 */
import type { Timer } from "../../../../kernel/protocol/environment.ts";
import type { JobInfo, JobRef } from "../../machine/calls.ts";
import type { AttemptControl } from "../attempt-control.ts";
import { TIMEOUTS } from "../timeouts.ts";
import { type Call, hasLost, type TryScope } from "./delivery.ts";
import { awaitsOwnSlot } from "./misuses.ts";
import type { Replay } from "./replay.ts";

/** The most descendants that one check reads. */
const MAX_READS = 8;

export class AwaitedChildren {
  readonly #attempt: AttemptControl;
  readonly #replay: Replay;
  /** With the try that has last awaited each. */
  readonly #calls: Map<Call, TryScope> = new Map();
  #state: "idle" | "watching" | "over" = "idle";
  #timer: Timer | undefined;

  constructor(attempt: AttemptControl, replay: Replay) {
    this.#attempt = attempt;
    this.#replay = replay;
  }

  add(child: Call, step: TryScope): void {
    this.#calls.set(child, step);
    if (this.#state !== "idle") return;
    this.#state = "watching";
    this.#checkAfter(TIMEOUTS.cycleCheckMs);
  }

  close(): void {
    this.#state = "over";
    this.#timer?.cancel();
  }

  #checkAfter(ms: number): void {
    this.#timer = this.#attempt.owner.connection.timers.setTimer(ms, () => void this.#check(ms), true);
  }

  /** Never rejects. */
  async #check(lastMs: number): Promise<void> {
    const { owner, taken } = this.#attempt;
    const unread: { readonly ref: JobRef; readonly call: Call }[] = [];
    for (const call of this.#calls.keys()) {
      const ref = this.#replay.entry(call.name)?.record.child;
      if (!this.#isAwaited(call)) this.#calls.delete(call);
      else if (ref !== undefined) unread.push({ ref, call });
    }
    for (let reads = 0; reads < MAX_READS && unread.length > 0 && this.#state !== "over"; reads++) {
      const nearest = unread.findIndex(({ ref }) => ref.queue === owner.queue);
      const { ref, call } = unread.splice(Math.max(0, nearest), 1)[0]!;
      // The worker may lack the right to a grandchild's queue. After an outage, the next check asks again.
      const job: JobInfo | undefined = await owner.connection.client.get(ref).catch(() => undefined);
      if (job?.queue === owner.queue && job.heldByAncestor === taken.id && this.#isAwaited(call)) {
        this.close();
        return this.#attempt.warn(awaitsOwnSlot(this.#calls.get(call)!.name, call.name, job));
      }
      for (const { state, child } of job?.timeline ?? [])
        if (state === "open" && child) unread.push({ ref: child, call });
    }
    if (this.#state === "over") return;
    if (this.#calls.size === 0) this.#state = "idle";
    else this.#checkAfter(Math.min(2 * lastMs, TIMEOUTS.maxCycleCheckMs));
  }

  #isAwaited(call: Call): boolean {
    const { isOpen, timeout } = this.#calls.get(call)!;
    const isUnfinished = (this.#replay.entry(call.name)?.record.state ?? "open") === "open";
    return isOpen && timeout === undefined && isUnfinished && !hasLost(call) && this.#attempt.isLive;
  }
}
