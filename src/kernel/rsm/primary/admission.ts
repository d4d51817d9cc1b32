/**
 * Admits a *learner* to the view (docs/internals/view-change.md#admission). A learner is a node that has been catching
 * up. Every member must have every committed entry, so the primary takes these steps in order:
 *
 * 1. It stops appending.
 * 2. It sends the learner `level`, with the position of the last entry.
 * 3. It waits for the answer `leveled`. This is the learner's durable promise to store the log up to that position.
 * 4. It proposes a view that includes the learner.
 * @module
 */

import { timeout } from "../../config/timeouts.ts";
import { assert } from "../../protocol/errors.ts";
import type { Leveled } from "../../protocol/messages.ts";
import { type Identity, sameIdentity, sameViewstamp, type Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { LedView } from "./led-view.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"log">;

/**
 * An admission blocks requests until the learner has handled the entries in flight. That can take long if its process
 * has just started. So the learner must first replicate for this many times its current lag, or for `suspectMs` if that
 * is shorter.
 */
const WARM_UP_LAG_FACTOR = 10;

interface Attempt {
  readonly learner: Progress;
  readonly through: Viewstamp;
  readonly startedAt: number;
  askedAt: number;
}

export class Admission {
  readonly #node: Dependencies;
  readonly #led: LedView;
  #attempt: Attempt | undefined;
  #tickedAt: number | undefined;
  /** The time between the last two ticks. Slow handlers can make it longer than a heartbeat. */
  #tickGapMs = 0;

  constructor(node: Dependencies, led: LedView) {
    this.#node = node;
    this.#led = led;
  }

  /**
   * Once an `accept` for the new view was sent, that view may still be chosen. Appends then stay blocked until the next
   * view.
   */
  get blocksAppends(): boolean {
    return this.#attempt !== undefined || this.#node.config.campaigns.isAdmissionSent;
  }

  /**
   * Whether the learner has nearly caught up and may be admitted now. `isNeeded` is as in `Removals.isAdmissionDue`.
   */
  isReady(learner: Progress, now: number, isNeeded: boolean): boolean {
    const { log, config, options } = this.#node;
    return (
      this.#attempt === undefined &&
      learner.isSentThrough(log.end) &&
      (learner.inFlight.bytes <= options.maxInvokeBytes ||
        learner.inFlight.drainMs <= timeout(options, "admissionDrain")) &&
      // Only a tick starts an admission, so an acknowledgement must count as recent until the next tick.
      learner.isResponsive(now, Math.max(options.heartbeatMs, this.#tickGapMs)) &&
      (isNeeded || this.#isWarmedUp(learner, now)) &&
      config.removals.isAdmissionDue(learner.peer, now, isNeeded) &&
      config.addresses.mayJoin(learner.peer.id) === "yes" &&
      config.liveness.isLinked(learner.peer.id)
    );
  }

  #isWarmedUp({ inFlight, connection }: Progress, now: number): boolean {
    const waitMs = Math.min(WARM_UP_LAG_FACTOR * inFlight.lagMs(now), this.#node.options.suspectMs);
    return now - (connection.replicatingSince ?? now) >= waitMs;
  }

  start(learner: Progress, now: number): void {
    assert(this.#attempt === undefined && learner.isLearner, "one learner is admitted at a time");
    const attempt = { learner, through: this.#node.log.last, startedAt: now, askedAt: now };
    this.#attempt = attempt;
    this.#node.config.removals.admissionBegan(learner.peer, now);
    this.#askForPromise(attempt);
  }

  onLeveled(from: Identity, message: Leveled, now: number): void {
    const attempt = this.#attempt;
    if (attempt === undefined || !sameIdentity(from, attempt.learner.peer)) return;
    if (message.vid !== this.#led.view.vid || !sameViewstamp(message.through, attempt.through)) return;
    assert(attempt.through.seqno === this.#node.log.end, "the learner's promise covers the whole log");
    this.#node.config.campaigns.admit({ ...attempt.learner.peer, url: attempt.learner.url }, now);
  }

  tick(now: number): void {
    this.#tickGapMs = now - (this.#tickedAt ?? now);
    this.#tickedAt = now;
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    const { peer } = attempt.learner;
    const { config, options, output } = this.#node;
    if (now - attempt.startedAt > config.removals.admissionTimeoutMs(peer, now) && config.campaigns.cancelAdmit(now)) {
      config.removals.admissionFailed(peer, now);
      this.#attempt = undefined;
      output.path("admitGivenUp");
    } else if (now - attempt.askedAt >= options.heartbeatMs) {
      attempt.askedAt = now;
      this.#askForPromise(attempt);
    }
  }

  #askForPromise({ learner, through }: Attempt): void {
    this.#led.send(learner.peer.id, { type: "level", vid: this.#led.view.vid, through });
  }
}
