/**
 * Manages the primary's *learners*: nodes outside the view that copy the log in order to become members. It decides
 * which nodes may be learners, when a silent learner is forgotten, and which is admitted next. `admission.ts` performs
 * the admission.
 * @module
 */
import { timeout } from "../../config/timeouts.ts";
import { assert } from "../../protocol/errors.ts";
import { canRun } from "../../protocol/machine-versions.ts";
import type { Join } from "../../protocol/messages.ts";
import { findById, type Identity } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Admission } from "./admission.ts";
import type { LedView } from "./led-view.ts";
import { Progress } from "./progress.ts";
import type { Repairs } from "./repairs.ts";
import type { Verdicts } from "./verdicts.ts";

type Dependencies = Uses<"snapshots" | "versions" | "results">;

export class Learners {
  readonly #node: Dependencies;
  readonly #led: LedView;
  readonly #admission: Admission;
  readonly #verdicts: Verdicts;
  readonly #repairs: Repairs;

  constructor(node: Dependencies, led: LedView, admission: Admission, verdicts: Verdicts, repairs: Repairs) {
    this.#node = node;
    this.#led = led;
    this.#admission = admission;
    this.#verdicts = verdicts;
    this.#repairs = repairs;
  }

  /**
   * A node outside the view asks to become a learner. It repeats the request until it is a member. Returns the learner,
   * unless the request is refused.
   */
  onJoin(from: Identity, message: Join): Progress | undefined {
    const { config, output } = this.#node;
    const { view, followers } = this.#led;
    const answer = config.addresses.mayJoin(from.id);
    if (answer !== "yes") {
      this.#led.send(from.id, { type: "joinRefused", vid: view.vid, reason: answer, running: [] });
      return undefined;
    }
    // The sender is a new incarnation of a member. A view change must remove the old incarnation first.
    if (findById(view.members, from.id) !== undefined) return undefined;
    let progress = this.#led.progressOf(from);
    if (progress === undefined) {
      progress = new Progress(this.#node, view, from, true);
      followers.set(from.id, progress);
      output.path("learnerJoined");
    }
    progress.url = message.url;
    return progress;
  }

  /** A learner must not receive an upgrade that its build cannot run. */
  onUpgradeAppended(seqno: number): void {
    for (const progress of [...this.#led.followers.values()]) {
      if (progress.connection.supported !== undefined && !this.canFollow(progress, seqno))
        this.refuseOldBuild(progress, seqno);
    }
  }

  /**
   * Whether the follower's build can execute the log after `seqno`. This is always true of a member, which has durably
   * promised to support the versions.
   */
  canFollow({ isLearner, connection: { supported } }: Progress, seqno: number): boolean {
    const { versions } = this.#node;
    if (!isLearner) return true;
    return (
      supported !== undefined && canRun(supported, versions.after(seqno)) && !versions.hasFailedUpgradeAfter(seqno)
    );
  }

  refuseOldBuild({ peer, isLearner }: Progress, seqno: number): void {
    assert(isLearner, "only a view change removes a member");
    this.#led.followers.delete(peer.id);
    this.#node.output.path("oldNodeRefused");
    const running = this.#node.versions.after(seqno);
    this.#led.send(peer.id, { type: "joinRefused", vid: this.#led.view.vid, reason: "version", running });
  }

  dropSilent(now: number): void {
    const { config, options } = this.#node;
    for (const [id, progress] of this.#led.followers) {
      const limitMs = timeout(options, progress.transfer.canResume ? "resumeTransfer" : "forgetLearner");
      if (!progress.isLearner || config.liveness.silence(progress.peer, now) < limitMs) continue;
      this.#led.followers.delete(id);
      this.#repairs.end(id);
    }
  }

  /**
   * Admits one learner at a time, either into a healthy active view or when the view cannot continue without another
   * replica.
   */
  maybeAdmit(now: number): void {
    const { config, results } = this.#node;
    if (this.#admission.blocksAppends || config.campaigns.current !== undefined) return;
    const suspected = this.#led.view.members.some((member) => config.suspicions.reason(member, now) !== undefined);
    // If this primary has diverged, a learner may be the only replica that can lead.
    const waitsForLearner = config.lacksReplicas || results.isDiverged;
    if (!this.#led.isActive && !waitsForLearner && !suspected) return;
    if (this.#led.isActive && suspected && config.suspicions.canShrink(now)) return;
    const isNeeded = !this.#led.isActive || suspected;
    for (const progress of this.#led.followers.values()) {
      if (!progress.isLearner || (!isNeeded && this.#verdicts.of(progress, now) !== undefined)) continue;
      if (this.#admission.isReady(progress, now, isNeeded)) return this.#admission.start(progress, now);
    }
  }
}
