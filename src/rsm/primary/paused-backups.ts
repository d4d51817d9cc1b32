/**
 * Suspects a paused backup before `suspectMs` has passed, because every write waits for it (docs/internals/view-change.md).
 * A backup counts as paused only while it sends nothing at all. One with a slow sync still answers heartbeats.
 * @module
 */
import type { NodeId, View } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";
import type { Progress } from "./progress.ts";

type Dependencies = Uses<"durability" | "snapshots">;

/** A backup may be silent for this many times its slowest recent acknowledgement. */
const PACE_FACTOR = 3;

/** The acknowledgements, in this view and on this connection, after which a backup's pace counts as known. */
const MIN_SAMPLES = 16;

/** Heartbeats queue behind entries, and small entries say nothing about bandwidth. Assume a slow link of 1 MB/s. */
const BYTES_PER_MS = 1000;

/** A tick that is late by more than this share of the shortest limit means that the primary itself was paused. */
const LATE_TICK = 0.23;

export class PausedBackups {
  readonly #node: Dependencies;
  readonly #view: View;
  readonly #progress: ReadonlyMap<NodeId, Progress>;
  /** The last tick at which a backup's silence had another explanation. Only later silence counts. */
  readonly #excusedAt: Map<NodeId, number> = new Map();
  /** The shortest limit. It spans two heartbeats, so that a running backup has had one to answer. */
  readonly #floorMs: number;

  constructor(node: Dependencies, view: View, progress: ReadonlyMap<NodeId, Progress>) {
    const { heartbeatMs, suspectMs, minSuspectMs = suspectMs } = node.options;
    this.#node = node;
    this.#view = view;
    this.#progress = progress;
    this.#floorMs = Math.max(minSuspectMs, 2 * heartbeatMs);
  }

  tick(now: number, lateMs: number): void {
    const { config, options, output, snapshots } = this.#node;
    // After its own pause a process runs timers before it reads the answers that arrived meanwhile.
    const isLate = lateMs > LATE_TICK * this.#floorMs;
    for (const backup of this.#progress.values()) {
      const { peer } = backup;
      const { waitingSince, acknowledgements } = backup.connection;
      if (backup.isLearner || waitingSince === undefined || config.suspicions.isSuspected(peer.id)) continue;
      if (isLate || acknowledgements < MIN_SAMPLES || !this.#areOthersAhead(backup, now))
        this.#excusedAt.set(peer.id, now);
      const owedMs = now - Math.max(waitingSince, this.#excusedAt.get(peer.id) ?? waitingSince);
      const silentMs = Math.min(owedMs, config.liveness.silence(peer, now));
      const pace = config.paces.of(peer);
      // A backup has the same state as the primary, so taking a snapshot can block it about as long as it blocks the
      // primary.
      const slowestMs = Math.max(pace.slowestMs, snapshots.longestPauseMs.copy);
      const limitMs = Math.max(this.#floorMs, PACE_FACTOR * slowestMs + backup.inFlight.bytes / BYTES_PER_MS);
      if (silentMs < limitMs || limitMs >= options.suspectMs) continue;
      // Recording the pause raises the limit, so that a backup that often pauses this long is not removed each time.
      pace.record(silentMs, now);
      output.path("pausedBackupSuspected");
      config.suspicions.markUnfit(peer.id, "idle", `silent for ${Math.floor(silentMs)} ms while writes wait for it`);
      config.act(now);
    }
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
    for (const other of this.#progress.values()) {
      if (!other.isLearner && other.acked > acked && config.liveness.silence(other.peer, now) < maxSilenceMs) ahead++;
    }
    return ahead >= options.minCopies && 2 * ahead > this.#view.acceptors.length;
  }
}
