/**
 * Defines `Storage`, the interface through which a node makes its log, its Paxos votes and its snapshots durable. Users
 * can implement it. It has callbacks instead of promises, so that the simulator can decide when each call completes.
 * @module
 */
import type { AcceptedValue, Ballot } from "./ballot.ts";
import type { Entry } from "./entry.ts";
import type { MachineVersion } from "./machine.ts";
import type { RecordedResult } from "./results.ts";
import type { ClusterId, Incarnation, View, Viewstamp } from "./view.ts";

/** Called once: with `undefined` when the operation has succeeded, or with its error. */
export type Done = (error: Error | undefined) => void;

/** A record that a node must store durably. */
export type StorageRecord =
  /** Written when the data is created, and again when the cluster id becomes known. */
  | { readonly kind: "identity"; readonly incarnation: Incarnation; readonly clusterId: ClusterId | undefined }
  /** The machine versions of this data. Each record replaces the previous one. A storage must keep all fields. */
  | ({ readonly kind: "machines" } & DurableMachines)
  /** The newest decided view. It also drops `promised` and `accepted` of instances up to `view.vid`. */
  | { readonly kind: "view"; readonly view: View }
  /** The highest ballot that this acceptor has promised in a Paxos instance. */
  | { readonly kind: "promised"; readonly instance: number; readonly ballot: Ballot }
  /** A value that this acceptor has accepted. It implies a promise for the same ballot. */
  | { readonly kind: "accepted"; readonly instance: number; readonly accepted: AcceptedValue }
  /** A learner's promise that it has caught up to `through`. A view above `vid` cancels it. */
  | { readonly kind: "level"; readonly vid: number; readonly through: Viewstamp }
  /** Appends consecutive entries to the log. */
  | { readonly kind: "append"; readonly entries: readonly Entry[] }
  /** Drops the entries after `seqno`. */
  | { readonly kind: "truncate"; readonly seqno: number }
  /**
   * The log now begins after `at`, which a durable snapshot covers. Drops the entries up to and including `at`, or all
   * entries if the log does not contain `at`.
   */
  | { readonly kind: "base"; readonly at: Viewstamp };

/** The fields of a `machines` record. */
export interface DurableMachines {
  /** The versions that the cluster's log starts with. */
  readonly origin: readonly MachineVersion[];
  /** The versions that this node has promised to support; empty at first. A build needs them to open the data. */
  readonly promised: readonly MachineVersion[];
  /** The result of each upgrade that this node has executed, by log index. The log itself does not record results. */
  readonly outcomes?: readonly { readonly seqno: number; readonly isMigrated: boolean }[];
}

/** A durable snapshot: the applied state at `at`, as `chunks` chunks. */
export interface SnapshotInfo {
  /** The last entry that the snapshot covers. */
  readonly at: Viewstamp;
  /** The number of chunks. Chunks are read by index, from 0. */
  readonly chunks: number;
}

/**
 * The state that results from applying all stored records in order. An empty storage has no `entries`, a `base` of `{
 * vid: 0, seqno: 0 }`, and `undefined` in all other fields. Each kind of record changes the state like this:
 *
 * - `identity`, `machines` and `level` replace the field of that name with the record, without its `kind`.
 * - `view` replaces `view`, and clears `promised` and `accepted`. It also clears a `level` with a lower `vid`.
 * - `promised` raises `promised` to its ballot. Ballots compare by `round`, and then by `node`.
 * - `accepted` replaces `accepted`, and raises `promised` to its ballot.
 * - `append` adds its entries to the log, and `truncate` drops the entries after its `seqno`.
 * - `base` sets `base`, and drops the entries through `at`. If the log does not contain `at`, it drops all entries. The
 *   log contains `at` if an entry or the old `base` has the same `vid` and `seqno`.
 */
export interface DurableState {
  /** `undefined` for an empty storage, in which case the node creates a new incarnation. */
  readonly identity: { readonly incarnation: Incarnation; readonly clusterId: ClusterId | undefined } | undefined;
  /** The newest `machines` record; `undefined` before the cluster is bootstrapped. */
  readonly machines: DurableMachines | undefined;
  /**
   * Set if corrupt data was quarantined, at this start or an earlier one. It stays set until the node has entries or a
   * snapshot again, or is a member of its newest view. Such a node never bootstraps a cluster. It may only join the
   * cluster `clusterId` (`undefined` if unknown), as a new incarnation.
   */
  readonly setAside: { readonly clusterId: ClusterId | undefined; readonly reason: string } | undefined;
  /** The newest decided view. */
  readonly view: View | undefined;
  /** The ballot promised in Paxos instance `(view?.vid ?? 0) + 1`. */
  readonly promised: Ballot | undefined;
  /** The value accepted in the same instance. */
  readonly accepted: AcceptedValue | undefined;
  /** The newest `level` record, unless a view above its `vid` followed. */
  readonly level: { readonly vid: number; readonly through: Viewstamp } | undefined;
  /** The newest durable snapshot. If the log did not contain its `at`, the log has been dropped (see `base`). */
  readonly snapshot: SnapshotInfo | undefined;
  /** Where the log begins: `snapshot.at` or earlier; `ORIGIN` without a snapshot. */
  readonly base: Viewstamp;
  /** The entries after `base`, consecutive. */
  readonly entries: readonly Entry[];
  /** The newest record that `recordResult` has stored, if it is readable. */
  readonly result?: RecordedResult | undefined;
}

/**
 * Writes one snapshot, chunk by chunk. The previous snapshot stays until `commit` has completed. A storage must forget
 * a snapshot that was aborted or never committed.
 */
export interface SnapshotWriter {
  /** Appends a chunk. The caller waits for `done` before it writes the next one. */
  write(chunk: Uint8Array, done: Done): void;
  /** Atomically makes this snapshot durable and the newest. */
  commit(done: Done): void;
  /** Discards this snapshot, so that a later `commit` fails. The previous one stays the newest. */
  abort(): void;
}

/**
 * Where a node stores its data: `fileStorage(dir)`, `memoryStorage()`, or your own implementation. A storage keeps one
 * stream of records and the newest snapshot. Check yours with `storageTests` of `viewstamp/conformance`.
 *
 * - A crash or power loss may lose only the end of the stream, and no record for which `done` was called.
 * - Each callback runs once, and never before the call that it belongs to has returned.
 * - After a failed write, every later call fails, and the node stops. Never retry a failed fsync. The one exception is
 *   a snapshot that fails for lack of space, which affects no other call.
 * - Keep every field of a record or entry, even one that you do not know. Byte arrays must come back as byte arrays,
 *   and `undefined` must not become `null`. `serialize` of `node:v8` does that, but JSON does not.
 * - A log has many thousands of entries, and an entry can take `maxBodyBytes` or more. A snapshot's chunks can take 64
 *   KiB or more, and are read in any order. Times and log indexes need more than 32 bits.
 * - Delete what a record drops or replaces, or the data grows without bound.
 *
 * Commands that read a data directory, such as `viewstamp recover` and `viewstamp log`, work only with `fileStorage`.
 * So does the warning that an edited handler writes different rows after a restart.
 */
export interface Storage {
  /** The location of the data, such as a directory. It is shown in warnings. */
  readonly place?: string;
  /**
   * Locks the data, then replays and checks it. Called once, before any other method. The storage calls `failed` if it
   * later finds, outside of a write, that another process has taken over the data.
   *
   * While another storage holds the lock, `open` fails with a `ViewstampError` whose code is `DataInUse`.
   *
   * A node can crash between receiving a snapshot and writing its `base` record. So if the log does not contain the
   * snapshot's `at`, `open` must store the missing `base` record itself.
   */
  open(
    done: (error: Error | undefined, state: DurableState | undefined) => void,
    failed?: (error: Error) => void,
  ): void;
  /**
   * Whether it is certain that no other process has taken over the data. The node asks before it sends messages. After
   * `false` it delays them, and the storage calls the newest `resume` when it is worth asking again. Only a storage
   * whose lock can expire needs this method.
   *
   * For example, a storage in a database can lose its lock when its connection breaks. Without this method, a node that
   * was replaced could go on answering reads.
   */
  mayAnswer?(resume: () => void): boolean;
  /** Appends records. Calls `done` once they and all earlier records are durable, in the order of the calls. */
  write(records: readonly StorageRecord[], done: Done): void;
  /**
   * Replaces the stored result, outside the stream of records and its rules. The record should survive a killed
   * process, and with `sync` a power loss. `done` is skipped if a later call overtakes this one, and an error affects
   * no other call. Without this method a node cannot check its replay against its own earlier results, and each restart
   * begins the wait of `upgradeAfterMs` again.
   *
   * A node without this method that restarts daily may therefore never switch to a new release's features. Set
   * `upgradeAfterMs: 0` once you no longer need to roll back.
   */
  recordResult?(record: RecordedResult, sync: boolean, done: Done): void;
  /** Starts a snapshot of the state at `at`. Only one snapshot is written at a time. */
  writeSnapshot(at: Viewstamp): SnapshotWriter;
  /**
   * Reads one chunk of the newest snapshot. Fails if the chunk is missing, or if the snapshot at `at` is no longer the
   * newest. Such a failure affects no other call.
   */
  readSnapshotChunk(
    at: Viewstamp,
    index: number,
    done: (error: Error | undefined, chunk: Uint8Array | undefined) => void,
  ): void;
  /**
   * Quarantines the data, as `open` does with corrupt data, because the node found it incomplete. The storage is closed
   * afterwards, and the next `open` of the same data reports `setAside`.
   */
  setAside(reason: string, clusterId: ClusterId | undefined, done: Done): void;
  /**
   * Waits for pending writes, then releases the lock. This method may be called twice. All other calls fail before
   * `open` and after `close`.
   */
  close(done: Done): void;
}
