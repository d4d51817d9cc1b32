/**
 * How the primary makes a member of a learner (docs/internals/view-change.md, admit). The order keeps the in-sync invariant: it stops
 * stamping, then the learner promises to hold the log through the last viewstamp, then the view is proposed.
 * @module
 */
import type { Leveled } from "../../protocol/messages.ts";
import { type Identity, sameIdentity, sameViewstamp, type Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"log" | "admissionBackoff">;

/**
 * While a learner is admitted every request waits for what is still on its way to it, the more so if its process has only begun.
 * A better moment may come: it is waited for so many times as long as that is late, but no longer than `suspectMs`.
 */
const WORTH_WAITING = 10;

interface Attempt {
  readonly learner: Progress;
  readonly through: Viewstamp;
  readonly startedAt: number;
  askedAt: number;
}

export class Admission {
  readonly #node: Dependencies;
  readonly #vid: number;
  #attempt: Attempt | undefined;

  constructor(node: Dependencies, vid: number) {
    this.#node = node;
    this.#vid = vid;
  }

  /** While a learner is being admitted nothing is stamped; once the accept has left, not before the next view. */
  get stopsStamping(): boolean {
    return this.#attempt !== undefined || this.#node.config.admitLeft;
  }

  /** Whether this learner may be tried now: nearly level, at a good moment, and not just tried; `isNeeded` as in `AdmissionPace`. */
  isReady(learner: Progress, now: number, isNeeded: boolean): boolean {
    const { log, config, options, admissionBackoff } = this.#node;
    return (
      this.#attempt === undefined &&
      learner.located &&
      learner.next > log.end &&
      (learner.inFlightBytes <= options.maxInvokeBytes || learner.drainMs <= options.suspectMs / 2) &&
      learner.isMoving(now, options.heartbeatMs) &&
      (isNeeded || this.#isGoodMoment(learner, now)) &&
      admissionBackoff.mayBegin(learner.who, now, isNeeded) &&
      config.addresses.mayJoin(learner.who.id) === "yes" &&
      config.liveness.isLinked(learner.who.id)
    );
  }

  #isGoodMoment(learner: Progress, now: number): boolean {
    const waitMs = Math.min(WORTH_WAITING * learner.lagMs(now), this.#node.options.suspectMs);
    return now - (learner.followsSince ?? now) >= waitMs;
  }

  start(learner: Progress, now: number): void {
    const attempt = { learner, through: this.#node.log.last, startedAt: now, askedAt: now };
    this.#attempt = attempt;
    this.#node.admissionBackoff.begun(learner.who, now);
    this.#ask(attempt);
  }

  onLeveled(from: Identity, message: Leveled, now: number): void {
    const attempt = this.#attempt;
    if (attempt === undefined || !sameIdentity(from, attempt.learner.who)) return;
    if (message.vid !== this.#vid || !sameViewstamp(message.through, attempt.through)) return;
    this.#node.config.admit({ ...attempt.learner.who, url: attempt.learner.url }, now);
  }

  tick(now: number): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    const { who } = attempt.learner;
    const { admissionBackoff, config, options } = this.#node;
    if (now - attempt.startedAt > admissionBackoff.patienceMs(who) && config.cancelAdmit(now)) {
      admissionBackoff.givenUp(who, now);
      this.#attempt = undefined;
      this.#node.output.path("admitGivenUp");
    } else if (now - attempt.askedAt >= options.heartbeatMs) {
      attempt.askedAt = now;
      this.#ask(attempt);
    }
  }

  #ask({ learner, through }: Attempt): void {
    const { output, config } = this.#node;
    output.send(learner.who.id, { type: "level", vid: this.#vid, through }, config.viewWrite);
  }
}
