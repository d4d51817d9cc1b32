/**
 * What a node stores to check the rows that a replay writes (docs/internals/machines.md#edits-and-replays), and for
 * watchers. Only the file storage does that, so it is no part of the public `Storage`.
 * @module
 */
import type { TableDigests } from "./machine.ts";
import type { Done, DurableState, Storage } from "./storage.ts";
import type { Incarnation, Viewstamp } from "./view.ts";

export interface RecordedRows {
  /** The entry after which the tables had these digests. */
  readonly at: Viewstamp;
  readonly incarnation: Incarnation;
  readonly digests: TableDigests;
}

export interface StoredData extends DurableState {
  readonly rows?: RecordedRows | undefined;
  /** What `keepHistory` was given for the newest snapshot. */
  readonly history?: Uint8Array | undefined;
}

export interface KeptCopy {
  readonly path: string;
  /** False if an earlier copy is there, which is never replaced. */
  readonly isNew: boolean;
}

export interface NodeStorage extends Storage {
  /** With `isAlone`, bytes that the disk fails to read are no reason for a quarantine, and fail this call instead. */
  open(done: Parameters<Storage["open"]>[0], failed?: (error: Error) => void, isAlone?: boolean): void;
  /** Like `recordResult`. */
  recordRows?(record: RecordedRows, sync: boolean, done: Done): void;
  /** Copies the snapshot and the log. The caller saves no snapshot meanwhile. An error affects no other call. */
  keepCopy?(done: (error: Error | undefined, copy: KeptCopy | undefined) => void): void;
  /** Stores the watchers' history beside the newest snapshot, if that is the one at `at`. It may be lost. */
  keepHistory?(at: Viewstamp, history: Uint8Array | undefined): void;
  /** Removes what is retained from before the newest snapshot. */
  dropPrevious?(): void;
}
