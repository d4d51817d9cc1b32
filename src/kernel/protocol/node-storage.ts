/**
 * Extends the public `Storage` interface with optional records that only the file storage has. A restarted node uses
 * one to check its replay of the log (docs/internals/machines.md#edits-and-replays). Another lets clients resume their
 * watches.
 * @module
 */
import type { RecordedResult } from "./results.ts";
import type { Done, DurableState, Storage } from "./storage.ts";
import type { Incarnation, Viewstamp } from "./view.ts";

/** A handler of a user's machine that has begun and not ended. */
export interface Executing {
  readonly at: Viewstamp;
  readonly incarnation: Incarnation;
  /** For example `command "place" of machine "shop"`. */
  readonly handler: string;
}

/** What a process has answered and is executing. The record must survive a crash, but not a power loss. */
export interface NodeProgress {
  /** Covers every result of a user's machine that this node has given to a client as the primary. */
  readonly answered?: RecordedResult | undefined;
  readonly executing?: Executing | undefined;
}

export interface StoredData extends DurableState {
  readonly progress?: NodeProgress | undefined;
  /** What `keepHistory` was given for the newest snapshot. */
  readonly history?: Uint8Array | undefined;
}

export interface NodeStorage extends Storage {
  /** With `isAlone`, for a one-node cluster, a read error fails this call instead of quarantining the data. */
  open(done: Parameters<Storage["open"]>[0], failed?: (error: Error) => void, isAlone?: boolean): void;
  /** Must succeed before `recordProgress` has any effect. An error affects no other call. */
  beginProgress?(done: Done): void;
  /**
   * Tries to hand the record to the operating system before any later answer is sent. An error affects no other call:
   * answers are still sent, and the next start may find an older record, or none.
   */
  recordProgress?(progress: NodeProgress, done: Done): void;
  /** Stores the watchers' history beside the newest snapshot, if that is the one at `at`. It may be lost. */
  keepHistory?(at: Viewstamp, history: Uint8Array | undefined): void;
  /** Deletes the data that was kept from before the newest snapshot. */
  dropPrevious?(): void;
}

/** The results that are stored for this data, the newest first. */
export function recordedResults({
  result,
  progress,
  identity,
}: Pick<StoredData, "result" | "progress" | "identity">): RecordedResult[] {
  return [result, progress?.answered]
    .flatMap((one) => (one !== undefined && one.incarnation === identity?.incarnation ? one : []))
    .sort((a, b) => b.served.vid - a.served.vid || b.served.seqno - a.served.seqno);
}
