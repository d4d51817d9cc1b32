/**
 * The primary tracks here how far one follower has copied its log. A follower is a backup, or a *learner* that is
 * catching up to become one. It is in one of three states:
 *
 * - `probing`: the primary does not know where the two logs agree. It sends `locate` and waits for `located`.
 * - `snapshotting`: the entries that a learner needs are compacted, so the primary sends it a snapshot.
 * - `replicating`: the primary streams entries, starting after the last one that both logs have.
 *
 * Every connection begins in `probing`, and each `located` answer decides the next state.
 * @module
 */
import { assert } from "../../protocol/errors.ts";
import type { EditedVersions, MachineVersion, SupportedVersions } from "../../protocol/machine.ts";
import type { Identity, View } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { Uses } from "../components.ts";
import { InFlight } from "./in-flight.ts";
import { SnapshotTransfer } from "./transfer.ts";

/** The wait between two probes doubles at most this many times. */
const MAX_PROBE_DOUBLINGS = 6;

type ProgressState = "probing" | "snapshotting" | "replicating";

/** Per-connection state. It is reset on reconnect, because the new connection may reach a restarted process. */
class FollowerConnection {
  isReplicating = false;
  /** The next seqno to send. Valid while `replicating`. */
  next = 0;
  /** Each probe's answer is followed by an `invoke`, possibly empty, so that the follower acknowledges its log. */
  isInvokeDue = false;
  /** When the first `invoke` was sent. */
  replicatingSince: number | undefined;
  /** The machine versions that the follower's build supports. */
  supported: readonly SupportedVersions[] | undefined;
  /** The machine versions that the follower has promised to run. A restarted process must repeat its dry run first. */
  promised: readonly MachineVersion[] | undefined;
  hasSentResults = false;
  /** How many acknowledgements have advanced `Progress.acked`. */
  acknowledgements = 0;
  /** Since when the primary has waited for an answer without any progress. */
  waitingSince: number | undefined;
  unansweredProbes = 0;
  /** How many answers to repeated probes may still arrive. They do not reflect the entries that were sent since. */
  staleAnswers = 0;
  nextProbeAt: number = Number.NEGATIVE_INFINITY;
}

export class Progress {
  readonly peer: Identity;
  readonly isLearner: boolean;
  readonly inFlight: InFlight = new InFlight();
  /** Used only for learners. A late `snapshotWant` can start it while `replicating`, but then no chunk is sent. */
  readonly transfer: SnapshotTransfer;
  connection: FollowerConnection = new FollowerConnection();
  /** The address that a learner advertises. */
  url = "";
  /** The follower's durable log matches the primary's through this seqno. It is -1 at first and never decreases. */
  acked = -1;
  /** Whether the follower's last `results` message reported a divergence; `undefined` before the first. */
  isDiverged: boolean | undefined;
  /** Also from `results`: the follower's edited versions, and the last result seqnos that it received and matched. */
  edits: readonly EditedVersions[] = [];
  heardThrough = -1;
  matchedThrough = -1;
  commitSent = 0;
  heartbeatAt: number = Number.NEGATIVE_INFINITY;
  /**
   * Like `connection.waitingSince`, but it survives reconnects, because the data being sent may be what breaks the
   * connection.
   */
  overdueSince: number | undefined;
  disconnectedSince: number | undefined;
  reprobedAt: number = Number.NEGATIVE_INFINITY;
  /** When the follower last advanced `acked`. */
  advancedAt: number = Number.NEGATIVE_INFINITY;
  #hasEverAnswered = false;

  constructor(node: Uses<"snapshots">, view: View, peer: Identity, isLearner: boolean) {
    this.peer = peer;
    this.isLearner = isLearner;
    this.transfer = new SnapshotTransfer(node, view, peer.id, () => this.#stopReplicating());
  }

  get state(): ProgressState {
    if (this.isReplicating) return "replicating";
    return this.transfer.isRunning ? "snapshotting" : "probing";
  }

  get isReplicating(): boolean {
    return this.connection.isReplicating;
  }

  /** Whether every entry through `end` has been sent. */
  isSentThrough(end: number): boolean {
    return this.isReplicating && this.connection.next > end;
  }

  needsInvoke(end: number): boolean {
    return this.isReplicating && (this.connection.isInvokeDue || this.connection.next <= end);
  }

  /** Whether the follower has acknowledged everything, or something within the last `withinMs`. */
  isResponsive(now: number, withinMs: number): boolean {
    const { waitingSince } = this.connection;
    return this.acked >= 0 && (waitingSince === undefined || now - waitingSince < withinMs);
  }

  /** Moves to `probing`, because the connection was lost or replaced. */
  resetConnection(): void {
    this.overdueSince ??= this.connection.waitingSince;
    this.transfer.interrupt();
    this.connection = new FollowerConnection();
    this.inFlight.clear();
  }

  /** Probes back off, because each answer makes the primary send entries again, which would clog a slow connection. */
  probeSent(now: number, heartbeatMs: number): void {
    const { connection } = this;
    assert(!this.isReplicating, "a replicating follower is not probed");
    if (!this.isLearner) connection.waitingSince ??= now;
    connection.nextProbeAt =
      now + backoffMs(heartbeatMs, connection.unansweredProbes++, { maxDoublings: MAX_PROBE_DOUBLINGS });
  }

  /** Returns `false` if the answer is stale and must be ignored. */
  probeAnswered(now: number): boolean {
    const { connection } = this;
    // The first probe took a round trip, which is not the follower's fault. Later answers do not restart the timer, or
    // a follower that answers probes but never writes would stay a member.
    if (!this.#hasEverAnswered && connection.waitingSince !== undefined) connection.waitingSince = now;
    this.#hasEverAnswered = true;
    if (this.isReplicating && connection.staleAnswers > 0) {
      connection.staleAnswers--;
      return false;
    }
    connection.staleAnswers = Math.max(0, connection.unansweredProbes - 1);
    connection.unansweredProbes = 0;
    connection.nextProbeAt = Number.NEGATIVE_INFINITY;
    return true;
  }

  /** Moves to `replicating`. Both logs agree on the entries before `next`. */
  becomeReplicating(next: number): void {
    assert(next >= 1, "replication starts at an entry");
    this.transfer.abandon();
    this.connection.isReplicating = true;
    this.connection.next = next;
    this.connection.isInvokeDue = true;
    this.inFlight.clear();
  }

  /** Leaves `replicating`. A member never needs a snapshot, so for a member the offer means that it has lost data. */
  offerSnapshot(now: number): void {
    this.#stopReplicating();
    if (this.isLearner) this.transfer.start(now);
    else this.transfer.offer();
  }

  #stopReplicating(): void {
    this.connection.isReplicating = false;
  }

  /** Leaves `replicating` because acknowledgements have stopped on an open connection. `waitingSince` keeps running. */
  reprobe(now: number): void {
    assert(this.isReplicating, "only a replicating follower is probed again");
    this.#stopReplicating();
    this.reprobedAt = now;
    this.inFlight.clear();
  }

  /** Moves to `probing`, because the follower cannot use the current snapshot. */
  abandonTransfer(): void {
    this.transfer.abandon();
    this.#stopReplicating();
  }

  /** An `invoke` with the entries through `seqno` was sent. */
  invokeSent(seqno: number, bytes: number, now: number): void {
    const { connection } = this;
    assert(this.isReplicating && seqno >= connection.next - 1, "entries are sent in order to a replicating follower");
    connection.next = seqno + 1;
    connection.isInvokeDue = false;
    connection.replicatingSince ??= now;
    connection.waitingSince ??= now;
    this.inFlight.add(seqno, bytes, now);
  }

  acknowledged(seqno: number, now: number): void {
    const { connection } = this;
    const hasAdvanced = seqno > this.acked;
    if (hasAdvanced) {
      this.acked = seqno;
      this.advancedAt = now;
      connection.acknowledgements++;
      connection.waitingSince = now;
    }
    this.inFlight.acknowledged(seqno, now);
    const isIdle = this.isReplicating && this.inFlight.isEmpty;
    if (isIdle) connection.waitingSince = undefined;
    if (isIdle || hasAdvanced) this.overdueSince = undefined;
  }
}
