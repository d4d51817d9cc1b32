/**
 * Defines the options that tune a node's replication, such as timeouts and limits, with their defaults, ranges and help
 * texts. Times are in milliseconds, and sizes in bytes.
 * @module
 */
import type { MachineVersion } from "./machine.ts";
import { MAX_FRAME_BYTES } from "./transport.ts";

/** Tuning of the replication protocol. Times are milliseconds, sizes are bytes. */
export interface TuningOptions {
  /**
   * The interval between the primary's heartbeats.
   * @default 100
   */
  readonly heartbeatMs: number;
  /**
   * A node is suspected to have failed after this long without a message. A round trip to the farthest node, including
   * a disk write, must take at most 0.8 of it. Above 1000, also raise `dialTimeoutMs` of `webSocket`.
   * @default 500
   */
  readonly suspectMs: number;
  /**
   * A backup that falls silent while writes wait for it is suspected after three times its slowest recent
   * acknowledgement, but not before this long or two heartbeats. A value of `suspectMs` or more turns that off.
   * @default 200, or `suspectMs` if that is set
   */
  readonly minSuspectMs?: number | undefined;
  /**
   * A member is slow if, for seconds on end, it takes four times as long as a majority to make a write durable, and at
   * least this much longer. A slow member becomes a learner until it keeps pace again, and a slow primary hands over. 0
   * turns that off.
   *
   * If you set `minCopies`, a member is compared with that many of the fastest nodes instead of a majority. With
   * `minCopies: 1`, every distant backup therefore counts as slow, unless you raise this option.
   * @default 20
   */
  readonly slowNodeMs?: number | undefined;
  /**
   * A write needs at least this many replicas. Must agree within a cluster. Unless it is set, a view also keeps a
   * majority of the nodes as members, so that five nodes survive the loss of any two. With 1, a single lost disk can
   * end a cluster. Above a majority, nothing commits if one node has lost its disk while a second is down.
   * @default 2, or 1 in a one-node cluster
   */
  readonly minCopies: number;
  /**
   * An acceptor that is not a member is dropped after this much silence; `undefined` means never. It can rejoin if the
   * other nodes' `cluster` names it; otherwise an operator must add it again.
   * @default undefined
   */
  readonly forgetAfterMs: number | undefined;
  /**
   * How much clock rates may differ, in percent. Must agree within a cluster.
   * @default 1
   */
  readonly driftPercent: number;
  /**
   * The largest command, query or reply body. Must agree within a cluster and never change: with another value, a
   * replay of the log can give other replies than the original ones.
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
   * @default 20_000, or less below a heap limit of 1 GiB
   */
  readonly maxPendingEntries: number;
  /**
   * The most bytes that are appended but not yet executed, and separately those of waiting commands and of waiting
   * queries.
   * @default 33_554_432 (32 MiB), or less below a heap limit of 1 GiB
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
   * commands that can grow the state fail with `QuotaExceeded`. The smallest value in the cluster applies. Without
   * this option, jobs and long values have a larger budget, which follows the container's memory.
   *
   * Use this option only to lower the quota. A value far above the default lets keys overflow the heap, which kills
   * the process.
   * @default a quarter of the heap limit
   */
  readonly maxStateBytes?: number | undefined;
  /**
   * The most sessions that may be open at once. Opening another fails with `QuotaExceeded`.
   * @default 100_000, or less below a heap limit of 1 GiB
   */
  readonly maxSessions: number;
  /**
   * The most watches and live queries that may wait at the primary. Starting another fails with `QuotaExceeded`.
   * @default 50_000, or less below a heap limit of 1 GiB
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
   * A snapshot is taken when the log has grown by this much; each view and vote counts as 256 bytes. Keep it far above
   * what is written in one round trip, because each snapshot restarts a learner's transfer. Unless this or
   * `snapshotEveryEntries` is set, a small state is saved sooner and a large one later.
   * @default 33_554_432 (32 MiB)
   */
  readonly snapshotEveryBytes: number;
  /**
   * A snapshot is also taken after this many entries, because many small entries take much more memory than their
   * bytes.
   * @default one entry for each 8 KiB of the heap limit
   */
  readonly snapshotEveryEntries?: number | undefined;
  /**
   * Accepts a replay whose results differ from those that clients were given, up to this log index. It is the last
   * resort when no replica can compute the old results; the cluster's warning names the index. Later differences are
   * still detected.
   * @default undefined
   */
  readonly acceptResultsThrough?: number | undefined;
  /**
   * How long a switch to newer machine versions waits, from a build's first start on the data. Until the switch, the
   * deploy can be rolled back. 0 switches at once, and `Infinity` never. If set, it also delays your own machines.
   *
   * The wait keeps running while a node is stopped. It begins again after a rollback, a restore, a recovery, the
   * addition of an empty node, or a deploy of newer versions. A new cluster does not wait. If a node is missing when
   * the wait ends, the others wait for that node, for at most the same time again.
   * @default a day for the built-in versions that are new in this release, and 0 for all others
   */
  readonly upgradeAfterMs?: number | undefined;
}

export interface CoreOptions extends TuningOptions {
  /** New views keep a majority of their acceptors as members. True unless the user has set `minCopies`. */
  readonly keepsMajority?: boolean;
  /** The interval between snapshots follows the size of the state. True unless the user has set that interval. */
  readonly scalesSnapshots?: boolean;
  /** Snapshots users' machines when idle or stopping, and checks replays. Off in `simulate`, to keep seeds stable. */
  readonly guardsEdits?: boolean;
  /** Takes that snapshot whenever the node is idle, because a file watcher kills the process at the next edit. */
  readonly isWatched?: boolean;
  /** The quota for a state that lies wholly outside the heap. Absent if the user has set `maxStateBytes`. */
  readonly maxOutsideBytes?: number | undefined;
  /** Beyond this size, the log drops the entries that the newest snapshot covers. The log is in memory. */
  readonly maxLogBytes?: number | undefined;
  /** The built-in machines in the versions of `ROLLBACK_FLOOR`. A switch to newer versions is on hold by default. */
  readonly floorVersions?: readonly MachineVersion[];
  /** For each machine, the lowest version in which this build's clients send any call. */
  readonly callVersions?: readonly MachineVersion[];
}

/** One row of `CORE_OPTIONS`. */
export interface OptionRow {
  readonly default: number | undefined;
  readonly range: readonly [min: number, max: number];
  readonly allowsFractions?: boolean;
  readonly allowsInfinity?: boolean;
  /** The name of the flag, where that is not the option's. */
  readonly flag?: string;
  /** The CLI's help for the flag, whose value is called N. */
  readonly help: string;
  /** The default as the help states it, where that is not the number in `default`. */
  readonly defaultText?: string;
}

/** The defaults against which clients check their options. Separate, so that client bundles omit `CORE_OPTIONS`. */
export const SESSION_DEFAULTS = { maxSessionReplies: 4096, minSessionTtlMs: 500, maxSessionTtlMs: 600_000 } as const;

const KIB = 1024;
const MIB = 1_048_576;
const DAY_MS = 86_400_000;
const UNLIMITED = Number.MAX_SAFE_INTEGER;

export const DEFAULT_HOLD_MS: number = DAY_MS;

/** The defaults, the replica's range checks and the CLI's flags are all derived from this table. */
export const CORE_OPTIONS: Readonly<Record<keyof TuningOptions, OptionRow>> = /* @__PURE__ */ optionTable();

export const CORE_DEFAULTS: CoreOptions = /* @__PURE__ */ defaultsOf(CORE_OPTIONS);

function defaultsOf(table: typeof CORE_OPTIONS): CoreOptions {
  return Object.fromEntries(Object.entries(table).map(([name, row]) => [name, row.default])) as unknown as CoreOptions;
}

function optionTable(): typeof CORE_OPTIONS {
  return {
    heartbeatMs: { default: 100, range: [5, 60_000], help: "the primary sends a heartbeat every N ms" },
    suspectMs: {
      default: 500,
      range: [15, 600_000],
      help: "suspect that a node has failed after N ms without a message",
    },
    minSuspectMs: {
      default: 200,
      range: [200, 600_000],
      help: "suspect a silent backup that holds up writes after N ms at the earliest",
      defaultText: "200, or --suspect-ms if that is set",
    },
    slowNodeMs: {
      default: 20,
      range: [0, 600_000],
      help: "stop waiting for a node that stays 4 times and N ms slower than a majority; 0: never",
    },
    minCopies: {
      default: 2,
      range: [1, 100],
      help: "the fewest replicas in a view; must match on all nodes",
      defaultText: "2, or 1 in a one-node cluster",
    },
    forgetAfterMs: {
      default: undefined,
      range: [1000, 365 * DAY_MS],
      help: "stop counting a node for majorities after N ms without a message",
      defaultText: "never",
    },
    driftPercent: {
      default: 1,
      range: [0, 50],
      allowsFractions: true,
      help: "the largest difference in clock rates, in percent; must match on all nodes",
    },
    maxBodyBytes: {
      default: 256 * KIB,
      range: [KIB, MAX_FRAME_BYTES / 2],
      help: "the largest command, query or reply; must match on all nodes, and never change",
    },
    maxInvokeBytes: {
      default: 256 * KIB,
      range: [KIB, MAX_FRAME_BYTES / 2],
      help: "the largest batch of log entries sent to a backup",
    },
    // A peer that reconnects may be sent twice this much at once, which must stay well below the driver's
    // `maxQueuedBytes`.
    maxInFlightBytes: {
      default: 4 * MIB,
      range: [KIB, 4 * MIB],
      help: "the most unacknowledged bytes sent to one backup",
    },
    maxPendingEntries: { default: 20_000, range: [1, 10_000_000], help: "the most entries that wait to be applied" },
    maxPendingBytes: { default: 32 * MIB, range: [KIB, 1024 * MIB], help: "the most bytes that wait to be applied" },
    maxSessionReplies: {
      default: SESSION_DEFAULTS.maxSessionReplies,
      range: [1, 1_000_000],
      help: "the most unacknowledged replies retained for one session",
    },
    maxSessions: { default: 100_000, range: [1, 10_000_000], help: "the most sessions open at once" },
    maxSubscriptions: { default: 50_000, range: [0, 10_000_000], help: "the most watches and live queries at once" },
    minSessionTtlMs: {
      default: SESSION_DEFAULTS.minSessionTtlMs,
      range: [50, DAY_MS],
      help: "the shortest session TTL that a client may request",
    },
    maxSessionTtlMs: {
      default: SESSION_DEFAULTS.maxSessionTtlMs,
      range: [50, DAY_MS],
      help: "the longest session TTL that a client may request",
    },
    maxStateBytes: {
      default: undefined,
      range: [KIB, UNLIMITED],
      help: "refuse commands that grow the state once it takes N bytes of memory",
      defaultText: "a quarter of the heap limit",
    },
    maxRetainedReplyBytes: {
      default: 64 * MIB,
      range: [KIB, UNLIMITED],
      help: "delay new commands while unacknowledged replies take N bytes",
      defaultText: "64 MiB, at most 1/16 of the heap limit",
    },
    acceptResultsThrough: {
      default: undefined,
      range: [1, UNLIMITED],
      help: "last resort: accept a replay whose results differ from those served, up to log index N",
      defaultText: "none",
    },
    upgradeAfterMs: {
      default: undefined,
      range: [0, UNLIMITED],
      allowsInfinity: true,
      flag: "upgrade-after",
      help: "switch to new machine versions, which ends rolling back, N ms after their first start; Infinity: never",
      defaultText: "a day for this release's new versions, else 0",
    },
    snapshotEveryBytes: {
      default: 32 * MIB,
      range: [KIB, UNLIMITED],
      help: "take a snapshot when the log has grown by N bytes",
    },
    snapshotEveryEntries: {
      default: undefined,
      range: [16, UNLIMITED],
      help: "take a snapshot after at most N log entries",
      defaultText: "one per 8 KiB of heap limit",
    },
  };
}
