/**
 * Protects clients during a rolling deploy of edited handlers (docs/internals/machines.md#editing-in-place). The
 * cluster stays on a machine's old version until it switches. An updated node has only the edited handlers, so it
 * executes those instead: it *stands in*. Its results may differ from those of the old nodes.
 *
 * The primary therefore hashes its results. It delays each answer until every member with different code has the hash.
 * If such a member takes over, it can check its state against what clients were told.
 * @module
 */
import { standingIn } from "../../protocol/machine-versions.ts";
import type { Uses } from "../components.ts";
import { DelayedAnswers } from "./delayed-answers.ts";
import { InputCheck } from "./input-check.ts";
import type { LedView } from "./led-view.ts";
import type { Progress } from "./progress.ts";
import type { Repairs } from "./repairs.ts";

type Dependencies = Uses<"log" | "state" | "results" | "snapshots" | "oldCode">;

/** The progress of a handover: a backup has the primary's state, is receiving it, or has not answered yet. */
export type Handing = "done" | "moving" | "waiting";

const NONE: readonly never[] = [];

export class Deploy {
  readonly inputs: InputCheck;
  readonly #node: Dependencies;
  readonly #led: LedView;
  readonly #repairs: Repairs;
  readonly #answers: DelayedAnswers;
  #edited: readonly string[] = NONE;
  #isStopping = false;
  #asked = { seqno: -1, at: Number.NEGATIVE_INFINITY };
  /** Set during a handover: the machines that no entry after `seqno` may change. */
  #pause: { readonly seqno: number; readonly machines: readonly string[] } | undefined;

  constructor(node: Dependencies, led: LedView, repairs: Repairs) {
    this.#node = node;
    this.#led = led;
    this.#repairs = repairs;
    this.inputs = new InputCheck(node, led, () => this.#available.filter((one) => this.#standingIn(one).length > 0));
    this.#answers = new DelayedAnswers(node);
  }

  get paused(): readonly string[] {
    return this.#pause?.machines ?? NONE;
  }

  /** The machines for which this node or a follower stands in. */
  get edited(): readonly string[] {
    return this.#edited;
  }

  /** Call when the running versions or a follower's build may have changed. */
  review(): void {
    const theirs = this.#led.followers.values().flatMap((follower) => this.#standingIn(follower));
    this.#edited = [...new Set([...this.#node.state.standingIn, ...theirs])];
    if (this.#led.isActive) this.#node.oldCode.others = this.#led.backups.map(({ edits }) => edits);
    this.#gate();
  }

  /** A member that should lead instead, because it has the code that was written for the running versions. */
  get olderBuild(): Progress | undefined {
    return this.#older.find(({ isDiverged }) => isDiverged === false);
  }

  /** Sends the hash of the newest results to the members that run different code. */
  announce(now: number): void {
    const { state, results, options } = this.#node;
    if (!this.#led.isActive || this.#edited.length === 0) return;
    results.serve(this.#led.view.vid);
    const seqno = state.appliedSeqno;
    if (seqno === this.#asked.seqno && now - this.#asked.at < options.heartbeatMs / 5) return;
    this.#asked = { seqno, at: now };
    for (const { peer, heardThrough } of this.#others)
      if (heardThrough < seqno || this.#pause !== undefined)
        this.#led.send(peer.id, results.message(this.#led.view.vid, seqno));
  }

  /** Returns `done` once this primary may stop, which needs a member with the same state or the same code. */
  beforeStop(now: number): Handing {
    this.#isStopping = true;
    const members = this.#available;
    const hasHeir = members.some((one) => one.isDiverged === false && !this.#mayDiffer(one));
    if (hasHeir || this.#node.results.isDiverged) return "done";
    const isNeeded = this.#node.oldCode.isNeeded || members.some((one) => this.#mayDiffer(one));
    return isNeeded ? this.#handTo(members, now) : "done";
  }

  /**
   * Pauses the edited machines until one of these members has confirmed its results. A diverged member gets a snapshot.
   * The other machines keep serving, so no session or lock expires during a long transfer.
   */
  #handTo(members: readonly Progress[], now: number): Handing {
    const { log, snapshots } = this.#node;
    if (!this.#led.isActive) return "waiting";
    const { seqno } = (this.#pause ??= { seqno: log.end, machines: this.edited });
    if (members.some((one) => this.#hasConfirmed(one))) return "done";
    const isSending = members.map((one) => one.isDiverged === true && this.#repairs.urge(one, seqno, now));
    return snapshots.policy.isSaving || isSending.includes(true) ? "moving" : "waiting";
  }

  /** If this primary stands in, returns a member with the old code to hand over to, once their results match. */
  successor(now: number): Progress | undefined {
    if (this.#isStopping) return undefined;
    const older = this.#older;
    if (older.length === 0) this.#pause = undefined;
    else if (this.#handTo(older, now) === "done") return older.find((one) => this.#hasConfirmed(one));
    return undefined;
  }

  end(): void {
    this.#answers.refuseAll();
  }

  #gate(): void {
    if (this.#led.isActive) this.#answers.heardThrough(Math.min(...this.#others.map((one) => one.heardThrough)));
  }

  /** The members whose code may compute different results from this node's code. */
  get #others(): Progress[] {
    return [...this.#led.followers.values()].filter((one) => !one.isLearner && this.#mayDiffer(one));
  }

  get #older(): readonly Progress[] {
    if (this.#node.state.standingIn.length === 0) return NONE;
    return this.#available.filter((one) => this.#standingIn(one).length === 0);
  }

  get #available(): Progress[] {
    const { suspicions } = this.#node.config;
    return [...this.#led.followers.values()].filter(
      ({ peer, isLearner, isReplicating }) => !isLearner && isReplicating && !suspicions.isSuspected(peer.id),
    );
  }

  #hasConfirmed({ isDiverged, matchedThrough }: Progress): boolean {
    return isDiverged === false && matchedThrough >= this.#pause!.seqno;
  }

  #standingIn({ edits }: Progress): readonly string[] {
    return standingIn(edits, this.#node.state.versions);
  }

  #mayDiffer(member: Progress): boolean {
    return this.#node.state.standingIn.length > 0 || this.#standingIn(member).length > 0;
  }
}
