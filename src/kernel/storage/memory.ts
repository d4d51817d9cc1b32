/**
 * Provides `memoryStorage`, whose data survives a restart of its replica but not of its process.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import type { RecordedResult } from "../protocol/results.ts";
import type { Done, DurableState, SnapshotWriter, Storage, StorageRecord } from "../protocol/storage.ts";
import { type ClusterId, sameViewstamp, type Viewstamp } from "../protocol/view.ts";
import { asStorageError } from "./errors.ts";
import { StoredState } from "./stored-state.ts";

/**
 * Stores a replica's data in memory. Use it for tests, and for clusters that may lose their state.
 *
 * A replica that restarts with the same storage object finds its data. With a new object it rejoins as a new
 * incarnation. The cluster keeps its state as long as a majority of its nodes keep theirs.
 *
 * @example
 * ```ts
 * const replica = await startReplica({ id: "a", cluster, machine: stock, storage: memoryStorage(), transport });
 * ```
 */
export function memoryStorage(): Storage {
  return new MemoryStorage();
}

/** Avoids `queueMicrotask`, because Jest's fake timers replace it. */
function defer(callback: () => void): void {
  void Promise.resolve().then(callback);
}

interface MemorySnapshot {
  readonly at: Viewstamp;
  readonly chunks: readonly Uint8Array[];
}

class MemoryStorage implements Storage {
  #stored: StoredState = new StoredState();
  #snapshot: MemorySnapshot | undefined;
  #quarantine: DurableState["setAside"];
  #result: RecordedResult | undefined;
  #isOpen = false;
  #failure: Error | undefined;

  open(done: (error: Error | undefined, state: DurableState | undefined) => void): void {
    if (this.#isOpen) {
      const error = new ViewstampError(
        "DataInUse",
        "this memory storage is in use by another replica. Stop that replica first, or call memoryStorage() again",
      );
      return defer(() => done(error, undefined));
    }
    this.#isOpen = true;
    defer(() => done(undefined, { ...this.#load(), ...(this.#result && { result: this.#result }) }));
  }

  write(records: readonly StorageRecord[], done: Done): void {
    this.#answer(done, () => {
      for (const record of records) this.#stored.apply(record);
    });
  }

  recordResult(record: RecordedResult, _sync: boolean, done: Done): void {
    this.#answer(done, () => {
      this.#result = record;
    });
  }

  writeSnapshot(at: Viewstamp): SnapshotWriter {
    const chunks: Uint8Array[] = [];
    let isOver = false;
    const step = (done: Done, act: () => void): void =>
      this.#answer(done, () => {
        if (isOver) throw new ViewstampError("Closed", "this snapshot was already committed or aborted");
        act();
      });
    return {
      write: (chunk, done) => step(done, () => chunks.push(new Uint8Array(chunk))),
      commit: (done) =>
        step(done, () => {
          isOver = true;
          this.#snapshot = { at, chunks };
        }),
      abort: () => {
        isOver = true;
      },
    };
  }

  readSnapshotChunk(
    at: Viewstamp,
    index: number,
    done: (error: Error | undefined, chunk: Uint8Array | undefined) => void,
  ): void {
    const snapshot = this.#snapshot;
    const isNewest = this.#isOpen && snapshot !== undefined && sameViewstamp(snapshot.at, at);
    const chunk = isNewest ? snapshot.chunks[index] : undefined;
    const gone = new ViewstampError(
      "StorageFailed",
      `there is no chunk ${index} of a snapshot at ${at.vid}.${at.seqno}`,
    );
    defer(() => done(chunk === undefined ? gone : undefined, chunk));
  }

  setAside(reason: string, clusterId: ClusterId | undefined, done: Done): void {
    this.#answer(done, () => {
      this.#stored = new StoredState();
      this.#snapshot = undefined;
      this.#quarantine = { clusterId, reason };
      this.#isOpen = false;
    });
  }

  close(done: Done): void {
    this.#isOpen = false;
    this.#failure = undefined;
    defer(() => done(undefined));
  }

  #load(): DurableState {
    const at = this.#snapshot?.at;
    if (at !== undefined && this.#stored.isReplacedBy(at)) this.#stored.apply({ kind: "base", at });
    const snapshot = at === undefined ? undefined : { at, chunks: this.#snapshot!.chunks.length };
    const state = this.#stored.durableState(snapshot, this.#quarantine);
    return { ...state, entries: [...state.entries] };
  }

  /** Runs `act` synchronously, and calls `done` in a microtask. */
  #answer(done: Done, act: () => void): void {
    let error = this.#isOpen ? this.#failure : new ViewstampError("Closed", "the storage is not open");
    if (error === undefined) {
      try {
        act();
      } catch (fault) {
        error = asStorageError(fault, "memory");
        if (!(fault instanceof ViewstampError && fault.code === "Closed")) this.#failure = error;
      }
    }
    defer(() => done(error));
  }
}
