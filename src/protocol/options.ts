/**
 * Options of a replica's core and their defaults. Times are milliseconds, sizes are bytes.
 * @module
 */

/** Tuning of the replication protocol. Times are milliseconds, sizes are bytes. */
export interface CoreOptions {
  /**
   * The interval between the primary's heartbeats.
   * @default 100
   */
  readonly heartbeatMs: number;
  /**
   * A node is suspected to have failed after this long without a message. A round trip to the farthest node, including a disk
   * write, must take at most 0.8 of it. Above 1000, also raise `dialTimeoutMs` of `webSocket`.
   * @default 500
   */
  readonly suspectMs: number;
  /**
   * A backup that falls silent while writes wait for it is suspected after three times its slowest recent acknowledgement, but
   * not before this long or two heartbeats. A value of `suspectMs` or more turns that off.
   * @default 200, or `suspectMs` if that is set
   */
  readonly minSuspectMs?: number | undefined;
  /**
   * No view has fewer members than this; 1 in a one-node cluster. Must agree within a cluster. With 1 a single
   * lost disk can end a cluster of any size.
   * @default 2, or 1 in a one-node cluster
   */
  readonly minCopies: number;
  /**
   * An acceptor that is not a member is dropped after this much silence; `undefined` means never. It can rejoin if the other
   * nodes' `cluster` names it; otherwise an operator must add it again.
   * @default undefined
   */
  readonly forgetAfterMs: number | undefined;
  /**
   * How much clock rates may differ, in percent. Must agree within a cluster.
   * @default 1
   */
  readonly driftPercent: number;
  /**
   * The largest command, query or reply body. Must agree within a cluster and never change: with another value, a replay of
   * the log can give other replies than the original ones.
   * @default 262_144 (256 KiB)
   */
  readonly maxBodyBytes: number;
  /**
   * The approximate size of one batch of entries to a backup, so that a heartbeat never waits behind a large frame.
   * @default 262_144 (256 KiB)
   */
  readonly maxInvokeBytes: number;
  /**
   * The most unacknowledged bytes to one backup or learner; at most 4 MiB.
   * @default 4_194_304 (4 MiB)
   */
  readonly maxInFlightBytes: number;
  /**
   * The most entries that are appended but not yet executed. Further requests are refused, and clients retry. Before
   * that, commands wait on the primary while a fifth of this many, and at least 4,096, are being replicated.
   * @default 20_000
   */
  readonly maxPendingEntries: number;
  /**
   * The most bytes that are appended but not yet executed, and separately those of waiting commands and of waiting queries.
   * @default 33_554_432 (32 MiB)
   */
  readonly maxPendingBytes: number;
  /**
   * The most replies that are retained for one session until it acknowledges them.
   * @default 4_096
   */
  readonly maxSessionReplies: number;
  /**
   * The memory that unacknowledged replies may take, for all sessions together. At this limit a session that has more
   * than its share must acknowledge replies before its next growing command is accepted. No reply is dropped.
   * @default 64 MiB, or a sixteenth of the heap limit if that is less
   */
  readonly maxRetainedReplyBytes?: number | undefined;
  /**
   * The quota on the estimated memory of the machines' state, including byte arrays outside the heap. At the quota,
   * commands that can grow the state fail with `QuotaExceeded`. The smallest value in the cluster applies.
   * @default a quarter of the heap limit
   */
  readonly maxStateBytes?: number | undefined;
  /**
   * The most sessions that may be open at once. Opening another fails with `QuotaExceeded`.
   * @default 100_000
   */
  readonly maxSessions: number;
  /**
   * The most watches and live queries that may wait at the primary. Starting another fails with `QuotaExceeded`.
   * @default 50_000
   */
  readonly maxSubscriptions?: number | undefined;
  /**
   * The shortest `sessionTtlMs` that a client may ask for.
   * @default 500
   */
  readonly minSessionTtlMs: number;
  /**
   * The longest `sessionTtlMs` that a client may ask for.
   * @default 600_000 (10 minutes)
   */
  readonly maxSessionTtlMs: number;
  /**
   * A snapshot is taken when the log has grown by this much; each view and vote counts as 256 bytes. Keep it far above what is
   * written in one round trip, because each snapshot restarts a learner's transfer.
   * @default 33_554_432 (32 MiB)
   */
  readonly snapshotEveryBytes: number;
  /**
   * A snapshot is also taken after this many entries, because many small entries take much more memory than their bytes.
   * @default one entry for each 8 KiB of the heap limit
   */
  readonly snapshotEveryEntries?: number | undefined;
  /**
   * Accepts a replay whose results differ from those that clients were given, up to this log index. It is the last resort
   * when no replica can compute the old results; the cluster's warning names the index. Later differences are still detected.
   * @default undefined
   */
  readonly acceptResultsThrough?: number | undefined;
}

export const CORE_DEFAULTS: CoreOptions = {
  heartbeatMs: 100,
  suspectMs: 500,
  minSuspectMs: 200,
  minCopies: 2,
  forgetAfterMs: undefined,
  driftPercent: 1,
  maxBodyBytes: 256 * 1024,
  maxInvokeBytes: 256 * 1024,
  maxInFlightBytes: 4 * 1024 * 1024,
  maxPendingEntries: 20_000,
  maxPendingBytes: 32 * 1024 * 1024,
  maxSessionReplies: 4096,
  maxRetainedReplyBytes: 64 * 1024 * 1024,
  maxStateBytes: undefined,
  maxSessions: 100_000,
  maxSubscriptions: 50_000,
  minSessionTtlMs: 500,
  maxSessionTtlMs: 600_000,
  snapshotEveryBytes: 32 * 1024 * 1024,
  snapshotEveryEntries: undefined,
  acceptResultsThrough: undefined,
};
