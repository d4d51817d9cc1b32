/**
 * The primary's record of one follower, which is a backup or a learner. A follower is in one of three states:
 *
 * - `probing`: the primary does not know where the two logs agree. It sends `locate` and waits for `located`.
 * - `snapshotting`: the entries that a learner needs are compacted, so the primary sends it a snapshot.
 * - `replicating`: the primary streams entries, starting after the last one that both logs have.
 *
 * Every connection begins in `probing`, and each `located` answer decides the next state.
 * @module
 */
import { assert } from "../../protocol/errors.ts";
import type { MachineVersion, SupportedVersions } from "../../protocol/machine.ts";
import type { Identity, Viewstamp } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import { InFlight } from "./in-flight.ts";

/** The wait between two probes doubles at most this often. */
const MAX_PROBE_DOUBLINGS = 6;

type ProgressState = "probing" | "snapshotting" | "replicating";

/** A snapshot that is being sent to a learner. Chunks are counted from 0. */
export interface Transfer {
  readonly at: Viewstamp;
  /** The chunks before this one have been requested from the storage. */
  requested: number;
  /** The learner last asked for this chunk. */
  wanted: number;
  /** When the learner last asked for a new chunk, or when lost chunks were last sent again. */
  progressAt: number;
  /**
   * When the learner last reported that it still waits for chunks. That is not progress, because the chunks may be
   * lost.
   */
  locatedAt?: number;
  /** The highest `wanted` on any connection. */
  furthest: number;
  /** The chunks before this one are counted in `Progress.loadedBytes`. */
  counted: number;
}

/** What the primary knows only for the duration of one connection. The next one may reach a restarted process. */
class FollowerConnection {
  state: ProgressState = "probing";
  /** The next seqno to send. Valid while `replicating`. */
  next = 0;
  /** Each probe's answer is followed by one `invoke`, even an empty one, so that the follower acknowledges its log. */
  isInvokeDue = false;
  /** When the first `invoke` was sent. */
  replicatingSince: number | undefined;
  /**
   * Defined while `snapshotting`. A late `snapshotWant` can also define it while `replicating`, where no chunk is sent.
   */
  transfer: Transfer | undefined;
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
  connection: FollowerConnection = new FollowerConnection();
  /** The address that a learner advertises. */
  url = "";
  /** The follower's durable log matches the primary's through this seqno. It is -1 at first and never decreases. */
  acked = -1;
  /** Whether the follower's last `results` message reported a divergence; `undefined` before the first. */
  differs: boolean | undefined;
  commitSent = 0;
  heartbeatAt: number = Number.NEGATIVE_INFINITY;
  /**
   * Like `connection.waitingSince`, but it survives reconnects, because the data being sent may be what breaks the
   * connection.
   */
  overdueSince: number | undefined;
  disconnectedSince: number | undefined;
  reprobedAt: number = Number.NEGATIVE_INFINITY;
  /** When the follower last acknowledged an entry or a chunk that it never had before. */
  advancedAt: number = Number.NEGATIVE_INFINITY;
  /** The bytes that were sent of the current snapshot, counting each chunk once. */
  loadedBytes = 0;
  #interruptedTransfer: Transfer | undefined;
  #hasEverAnswered = false;

  constructor(peer: Identity, isLearner: boolean) {
    this.peer = peer;
    this.isLearner = isLearner;
  }

  get isReplicating(): boolean {
    return this.connection.state === "replicating";
  }

  /** The transfer of an earlier connection, until the learner resumes or abandons it. */
  get interruptedTransfer(): Transfer | undefined {
    return this.#interruptedTransfer;
  }

  get transfer(): Transfer | undefined {
    return this.connection.transfer ?? this.#interruptedTransfer;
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

  /** Any state to `probing`: the connection was lost or replaced. */
  resetConnection(): void {
    this.overdueSince ??= this.connection.waitingSince;
    this.#interruptedTransfer = this.transfer;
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

  /** Any state to `replicating`: both logs agree on the entries before `next`. */
  becomeReplicating(next: number): void {
    assert(next >= 1, "replication starts at an entry");
    this.abandonTransfer();
    this.connection.state = "replicating";
    this.connection.next = next;
    this.connection.isInvokeDue = true;
    this.inFlight.clear();
  }

  /** Leaves `replicating`, if that is the state. */
  stopReplicating(): void {
    this.connection.state = this.connection.transfer === undefined ? "probing" : "snapshotting";
  }

  /** Leaves `replicating` because acknowledgements have stopped on an open connection. `waitingSince` keeps running. */
  reprobe(now: number): void {
    assert(this.isReplicating, "only a replicating follower is probed again");
    this.stopReplicating();
    this.reprobedAt = now;
    this.inFlight.clear();
  }

  /** `probing` or `snapshotting` to `snapshotting`. */
  beginTransfer(transfer: Transfer): void {
    assert(this.isLearner, "a member's log never needs a snapshot");
    this.#interruptedTransfer = undefined;
    this.connection.transfer = transfer;
    if (!this.isReplicating) this.connection.state = "snapshotting";
  }

  /** Any state to `probing`: the current snapshot is of no use to the follower. */
  abandonTransfer(): void {
    this.#interruptedTransfer = undefined;
    this.connection.transfer = undefined;
    this.connection.state = "probing";
  }

  chunkSent(transfer: Transfer, index: number, bytes: number): void {
    if (index !== transfer.counted) return;
    transfer.counted++;
    this.loadedBytes += bytes;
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
