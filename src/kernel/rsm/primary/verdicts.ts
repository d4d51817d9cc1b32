/**
 * Judges each follower's health on the primary (docs/internals/view-change.md). An unhealthy follower gets a *verdict*,
 * such as `unreachable` or `slow`. Every write waits for every member, so a verdict removes a backup from the view, and
 * keeps a learner out. The exception is a view that would have too few members.
 * @module
 */
import { timeout } from "../../config/timeouts.ts";
import type { SlowNode } from "../../protocol/client-messages.ts";
import type { NodeId } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import { Demotion } from "./demotion.ts";
import type { LedView } from "./led-view.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"log" | "durability" | "snapshots" | "readiness">;

type Verdict =
  /** The primary has had no connection to it for `suspectMs`. */
  | "unreachable"
  /** It needs more than `suspectMs` to log an entry, although it may answer heartbeats. */
  | "stalled"
  /** `Suspicions` has a reason, such as silence or a refused dial. Backups judge their primary by the same evidence. */
  | "suspected"
  /** An acknowledgement is outstanding, and the follower has been silent for far longer than usual. */
  | "paused"
  /** Its writes keep taking several times as long as the majority's writes. */
  | "slow";

/** A backup may be silent for this many times its slowest recent acknowledgement. */
const PACE_FACTOR = 3;

/** A backup's pace counts as known after this many acknowledgements in this view and on this connection. */
const MIN_SAMPLES = 16;

/**
 * The minimum speeds of a healthy node. One late answer is judged by the low link speed, because small entries say
 * nothing about bandwidth. A member under load must exceed the sustained speeds, or it counts as slow.
 */
const LEAST_SPEED = { linkBytesPerMs: 1000, sustainedBytesPerMs: 10_000, sustainedEntriesPerMs: 20 } as const;

/** A tick that is late by more than this share of `#floorMs` means that the primary itself was paused. */
const LATE_TICK = 0.23;

export class Verdicts {
  readonly #node: Dependencies;
  readonly #led: LedView;
  readonly #demotion: Demotion;
  /** The last tick at which a backup's silence had another explanation. Only later silence counts. */
  readonly #excusedAt: Map<NodeId, number> = new Map();
  /** The shortest silence that counts as a pause. At least two heartbeats, so a live backup has had one to answer. */
  readonly #floorMs: number;

  constructor(node: Dependencies, led: LedView) {
    const { heartbeatMs, suspectMs, minSuspectMs = suspectMs } = node.options;
    this.#node = node;
    this.#led = led;
    this.#demotion = new Demotion(node, led);
    this.#floorMs = Math.max(minSuspectMs, 2 * heartbeatMs);
  }

  /** How long an acknowledgement may take. At least two of the primary's own syncs, since an entry may wait for two. */
  get stallMs(): number {
    const { config, options } = this.#node;
    return Math.max(options.suspectMs, 2 * config.paces.of(config.self).lastMeanMs);
  }

  /** `undefined` for a follower that is fit to be a member. */
  of(follower: Progress, now: number): Verdict | undefined {
    const { config, options } = this.#node;
    const { peer, connection, disconnectedSince = now, overdueSince = now } = follower;
    if (follower.isLearner) {
      if (config.removals.isOnProbation(peer, "stalled", now)) return "stalled";
      return config.removals.isOnProbation(peer, "slow", now) && !this.#demotion.hasOtherBuild() ? "slow" : undefined;
    }
    const isLinked = config.liveness.isLinked(peer.id);
    if (now - overdueSince > timeout(options, "stalledAcrossConnections")) return "stalled";
    if (isLinked && now - (connection.waitingSince ?? now) > this.stallMs) return "stalled";
    if (!isLinked && now - disconnectedSince > options.suspectMs) return "unreachable";
    if (config.suspicions.isSuspected(peer.id)) return "suspected";
    if (this.#isPaused(follower, now)) return "paused";
    return config.paces.of(peer).isStillSlow ? "slow" : undefined;
  }

  /** Call for each acknowledgement, before `follower` records it. */
  measure({ peer, isLearner, inFlight, connection, acked, reprobedAt }: Progress, seqno: number, now: number): void {
    const { config, options } = this.#node;
    // A probe empties `inFlight`, so the age of its batches understates the longest waits.
    const waitedMs = isLearner && seqno > acked ? now - (connection.waitingSince ?? now) : 0;
    const ms = Math.max(inFlight.lagMs(now), waitedMs);
    config.paces.of(peer).record(ms, now, isLearner);
    if (!isLearner) return;
    if (ms > this.stallMs + inFlight.bytes / LEAST_SPEED.linkBytesPerMs) config.removals.acknowledgedLate(peer, now);
    // Entries resent after a probe do not count: they look prompt, but have been waiting since the first send.
    const isFirstSending = seqno > acked && !inFlight.isEmpty && now - reprobedAt > options.suspectMs;
    if (isFirstSending && ms < timeout(options, "reprobe")) config.removals.acknowledgedInTime(peer, now);
  }

  /** Acts on the verdict of each backup. The tick comes `lateMs` after its deadline. */
  tick(now: number, lateMs: number): void {
    const { config, options, output } = this.#node;
    const { paces, removals, suspicions, self } = config;
    const { backups, isActive } = this.#led;
    if (isActive) this.#comparePaces(backups, now);
    const slow = paces.of(self).isStillSlow ? [self.id] : [];
    for (const backup of backups) {
      const { peer } = backup;
      if (this.#isExcused(backup, now, lateMs)) this.#excusedAt.set(peer.id, now);
      switch (this.of(backup, now)) {
        case "unreachable":
          suspicions.markUnfit(peer.id, "unreachable", `has been unreachable for ${options.suspectMs} ms`);
          break;
        case "stalled":
          removals.blockedWrites(peer, now);
          suspicions.markUnfit(peer.id, "idle", `has acknowledged no log entries for ${options.suspectMs} ms`);
          break;
        case "paused": {
          const silentMs = this.#silentMs(backup, now);
          // Recording the pause raises the limit, so that a backup that often pauses this long is not removed each
          // time.
          paces.of(peer).record(silentMs, now);
          output.path("pausedBackupSuspected");
          removals.blockedWrites(peer, now);
          suspicions.markUnfit(peer.id, "idle", `silent for ${Math.floor(silentMs)} ms while writes wait for it`);
          config.act(now);
          break;
        }
        case "slow":
          slow.push(peer.id);
      }
    }
    if (isActive) this.#demotion.tick(slow, now);
  }

  #comparePaces(backups: readonly Progress[], now: number): void {
    const { config, log, snapshots, output } = this.#node;
    const bytes = Math.max(0, ...backups.map(({ inFlight }) => inFlight.bytes));
    const load = {
      members: this.#led.view.members,
      minMembers: config.suspicions.minMembers,
      backlogMs: (log.end - log.commit) / LEAST_SPEED.sustainedEntriesPerMs + bytes / LEAST_SPEED.sustainedBytesPerMs,
      isSavingSnapshot: snapshots.policy.isSaving,
    };
    for (const slow of config.paces.tick(load, now)) output.happened({ event: "warning", text: slowText(slow) });
  }

  #isPaused(backup: Progress, now: number): boolean {
    const { config, options, snapshots } = this.#node;
    // A backup has the same state as the primary, so a snapshot can block it about as long as it blocks the primary.
    const slowestMs = Math.max(config.paces.of(backup.peer).slowestMs, snapshots.longestPauseMs.copy);
    // Heartbeats queue behind entries.
    const queuedMs = backup.inFlight.bytes / LEAST_SPEED.linkBytesPerMs;
    const limitMs = Math.max(this.#floorMs, PACE_FACTOR * slowestMs + queuedMs);
    return limitMs < options.suspectMs && this.#silentMs(backup, now) >= limitMs;
  }

  /** How long the backup has been silent while an acknowledgement was outstanding, since `#excusedAt` at most. */
  #silentMs({ peer, connection }: Progress, now: number): number {
    const { waitingSince = now } = connection;
    const owedMs = now - Math.max(waitingSince, this.#excusedAt.get(peer.id) ?? waitingSince);
    return Math.min(owedMs, this.#node.config.liveness.silence(peer, now));
  }

  #isExcused(backup: Progress, now: number, lateMs: number): boolean {
    // After its own pause a process runs timers before it reads the answers that arrived meanwhile.
    if (lateMs > LATE_TICK * this.#floorMs) return true;
    return backup.connection.acknowledgements < MIN_SAMPLES || !this.#areOthersAhead(backup, now);
  }

  /**
   * Whether the members that have logged more than this backup are enough to decide and form a view. Otherwise removing
   * the backup gains nothing.
   */
  #areOthersAhead({ acked }: Progress, now: number): boolean {
    const { config, durability, options } = this.#node;
    if (durability.seqno <= acked) return false;
    // A command or snapshot that blocks all backups makes them fall silent at slightly different times. None of them
    // should be suspected for that.
    const maxSilenceMs = this.#floorMs - options.heartbeatMs / 2;
    let ahead = 1;
    for (const other of this.#led.followers.values()) {
      if (!other.isLearner && other.acked > acked && config.liveness.silence(other.peer, now) < maxSilenceMs) ahead++;
    }
    return ahead >= options.minCopies && 2 * ahead > this.#led.view.acceptors.length;
  }
}

function slowText({ id, ackMs, majorityMs }: SlowNode): string {
  return (
    `node "${id}" is slow: it takes ${ackMs} ms to make a write durable, and a majority ${majorityMs} ms. It leaves the view ` +
    "until it keeps pace, unless the view needs it or an upgrade is under way. Check its disk, network and CPU"
  );
}
