/**
 * Writes and reads snapshots in slices, so that a large state does not block the event loop.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { MachineUpdates } from "../protocol/machine.ts";
import type { NodeStorage } from "../protocol/node-storage.ts";
import type { SnapshotWriter } from "../protocol/storage.ts";
import { type NodeId, sameViewstamp, type Viewstamp } from "../protocol/view.ts";
import type { CoreEvent } from "../rsm/events.ts";
import { isCorruptSnapshot } from "../storage/errors.ts";

export interface SnapshotsOptions {
  readonly storage: NodeStorage;
  readonly machine: Pick<MachineUpdates, "history">;
  readonly environment: Environment;
  readonly sliceMs: number;
  /** Called with the size of each chunk that is written, whether the snapshot is this node's own or a peer's. */
  readonly wrote?: (bytes: number) => void;
  readonly accept: (event: CoreEvent) => void;
  readonly failed: (error: unknown) => void;
}

/** Only one snapshot is written at a time. Starting another abandons the snapshot in progress. */
export class Snapshots {
  readonly #options: SnapshotsOptions;
  /** The queue of chunk reads for peers. The first read is in progress. */
  #toRead: { readonly to: NodeId; readonly at: Viewstamp; readonly index: number }[] = [];
  #underWay: { abandon(): void } | undefined;
  /** Reads are dropped until a corrupt snapshot is replaced, because a second failed read would fail the storage. */
  #isCorrupt = false;

  constructor(options: SnapshotsOptions) {
    const accept = (event: CoreEvent): void => {
      if (event.type === "snapshotSaved" || event.type === "snapshotInstalled") this.#isCorrupt = false;
      options.accept(event);
    };
    this.#options = { ...options, accept };
  }

  /** A value that changes with each chunk saved of this node's own snapshot; `undefined` if none is being saved. */
  get progress(): string | undefined {
    return this.#underWay instanceof Saving ? this.#underWay.progress : undefined;
  }

  get isSaving(): boolean {
    return this.#underWay instanceof Saving && !this.#underWay.isOver;
  }

  /** `pauseMs` is the time that creating the iterator took. */
  save(at: Viewstamp, chunks: Iterator<Uint8Array>, pauseMs: number): void {
    this.abandon();
    this.#underWay = new Saving(at, chunks, pauseMs, this.#options);
  }

  receive(at: Viewstamp): void {
    this.abandon();
    this.#underWay = new Receiving(at, this.#options);
  }

  store(at: Viewstamp, index: number, bytes: Uint8Array): void {
    this.#receiving().store(at, index, bytes);
    this.#options.wrote?.(bytes.length);
  }

  install(at: Viewstamp): void {
    this.#receiving().install(at);
  }

  /** Abandons the snapshot that is being received, if there is one. */
  drop(): void {
    if (this.#underWay instanceof Receiving) this.abandon();
  }

  /** Reads a chunk for a peer. Reads are serialized, because the peer needs chunks in order and disks may reorder. */
  read(to: NodeId, at: Viewstamp, index: number): void {
    if (this.#isCorrupt) return;
    // Drop this peer's queued reads of any other snapshot. Each would fail and then wait for a log write, which would
    // delay the new read.
    this.#toRead = this.#toRead.filter((read, place) => place === 0 || read.to !== to || sameViewstamp(read.at, at));
    this.#toRead.push({ to, at, index });
    if (this.#toRead.length === 1) this.#readNext();
  }

  #readNext(): void {
    const next = this.#toRead[0];
    if (next === undefined) return;
    const { storage, accept, failed } = this.#options;
    const { to, at, index } = next;
    const done = (bytes: Uint8Array | undefined): void => {
      this.#toRead.shift();
      accept({ type: "chunkRead", to, at, index, bytes });
      this.#readNext();
    };
    storage.readSnapshotChunk(at, index, (error, chunk) => {
      if (error === undefined) done(chunk);
      else if (isCorruptSnapshot(error)) this.#foundCorrupt(error);
      // A newer snapshot may have replaced this one, or the storage may have failed. An empty write tells the two
      // apart: it fails only if the storage has failed.
      else storage.write([], (failure) => (failure === undefined ? done(undefined) : failed(failure)));
    });
  }

  #foundCorrupt({ message }: Error): void {
    this.#isCorrupt = true;
    this.#toRead.length = 0;
    this.#options.accept({ type: "snapshotCorrupt", reason: message });
  }

  abandon(): void {
    this.#underWay?.abandon();
    this.#underWay = undefined;
  }

  #receiving(): Receiving {
    if (this.#underWay instanceof Receiving) return this.#underWay;
    throw new ViewstampError("Internal", "no snapshot is being received");
  }
}

/** Drains an iterator into the storage. */
class Saving {
  readonly #at: Viewstamp;
  readonly #chunks: Iterator<Uint8Array>;
  readonly #options: SnapshotsOptions;
  readonly #writer: SnapshotWriter;
  #pauseMs: number;
  #busyMs: number;
  #written = 0;
  /** The time spent on encoding chunks in this event-loop iteration. */
  #iterationMs = 0;
  #isIterationWatched = false;
  #waitsForIteration = false;
  /** All chunks are written. From now on, an abort may come too late to stop the commit. */
  #isCommitting = false;
  #isAbandoned = false;
  #over = false;

  constructor(at: Viewstamp, chunks: Iterator<Uint8Array>, pauseMs: number, options: SnapshotsOptions) {
    this.#at = at;
    this.#chunks = chunks;
    this.#options = options;
    this.#pauseMs = pauseMs;
    this.#busyMs = pauseMs;
    this.#writer = options.storage.writeSnapshot(at);
    this.#waitForIteration();
  }

  get progress(): string | undefined {
    return this.#over ? undefined : `${this.#at.seqno}/${this.#written}`;
  }

  get isOver(): boolean {
    return this.#over;
  }

  abandon(): void {
    if (this.#over) return;
    this.#isAbandoned = true;
    this.#over = !this.#isCommitting;
    this.#writer.abort();
    this.#chunks.return?.();
  }

  /** Encodes the next chunk at the end of the current event-loop iteration. */
  #waitForIteration(): void {
    this.#waitsForIteration = true;
    this.#watchIteration();
  }

  #watchIteration(): void {
    if (this.#isIterationWatched) return;
    this.#isIterationWatched = true;
    this.#options.environment.afterIteration(() => {
      this.#isIterationWatched = false;
      this.#iterationMs = 0;
      if (!this.#waitsForIteration) return;
      this.#waitsForIteration = false;
      this.#next();
    });
  }

  #next(): void {
    if (this.#over) return;
    this.#watchIteration();
    const chunk = this.#measured();
    if (this.#over) return;
    if (chunk === undefined) this.#commit();
    else this.#writer.write(chunk, (error) => this.#wrote(error, chunk.length));
  }

  /** Encodes the next chunk, and measures the time. Returns `undefined` at the end or after an error. */
  #measured(): Uint8Array | undefined {
    const { environment } = this.#options;
    const began = environment.now();
    try {
      const next = this.#chunks.next();
      return next.done === true ? undefined : next.value;
    } catch (error) {
      this.abandon();
      const reason = error instanceof Error ? error.message : String(error);
      this.#options.accept({ type: "snapshotFailed", reason });
      return undefined;
    } finally {
      const tookMs = environment.now() - began;
      this.#busyMs += tookMs;
      this.#iterationMs += tookMs;
      this.#pauseMs = Math.max(this.#pauseMs, this.#iterationMs);
    }
  }

  #wrote(error: Error | undefined, bytes: number): void {
    if (this.#over) return;
    this.#written++;
    this.#options.wrote?.(bytes);
    if (error !== undefined) this.#failed(error);
    else if (this.#iterationMs < this.#options.sliceMs) this.#next();
    else this.#waitForIteration();
  }

  #commit(): void {
    this.#isCommitting = true;
    this.#writer.commit((error) => this.#committed(error));
  }

  /** If the abort came too late, the snapshot has replaced the previous one, so it must still be reported as saved. */
  #committed(error: Error | undefined): void {
    if (error !== undefined) {
      if (!this.#isAbandoned) this.#failed(error);
      return;
    }
    this.#over = true;
    const { storage, machine, environment, accept } = this.#options;
    const began = environment.now();
    // After an abort, the machine's change history may already belong to a snapshot received from a peer.
    if (!this.#isAbandoned) storage.keepHistory?.(this.#at, machine.history?.save(this.#at.seqno));
    const busyMs = this.#busyMs + environment.now() - began;
    accept({
      type: "snapshotSaved",
      snapshot: { at: this.#at, chunks: this.#written },
      pauseMs: this.#pauseMs,
      busyMs,
    });
  }

  #failed({ message }: Error): void {
    this.abandon();
    this.#options.accept({ type: "snapshotFailed", reason: message });
    endIfStorageFailed(this.#options);
  }
}

/**
 * A failed snapshot is not fatal, because the disk may still have space for the log. An empty write shows whether the
 * storage has failed.
 */
function endIfStorageFailed({ storage, failed }: SnapshotsOptions): void {
  storage.write([], (failure) => {
    if (failure !== undefined) failed(failure);
  });
}

/** Stores a peer's snapshot, chunk by chunk. */
class Receiving {
  readonly #at: Viewstamp;
  readonly #options: SnapshotsOptions;
  readonly #writer: SnapshotWriter;
  /** The queued chunk writes, followed by the installation. The first step is in progress. */
  readonly #steps: (() => void)[] = [];
  #stored = 0;
  #over = false;

  constructor(at: Viewstamp, options: SnapshotsOptions) {
    this.#at = at;
    this.#options = options;
    this.#writer = options.storage.writeSnapshot(at);
  }

  store(at: Viewstamp, index: number, bytes: Uint8Array): void {
    this.#then(() => this.#writer.write(bytes, (error) => this.#stepped(error, { type: "chunkStored", at, index })));
    this.#stored++;
  }

  install(at: Viewstamp): void {
    const snapshot = { at, chunks: this.#stored };
    this.#then(() => this.#writer.commit((error) => this.#stepped(error, { type: "snapshotInstalled", snapshot })));
  }

  abandon(): void {
    if (this.#over) return;
    this.#over = true;
    this.#writer.abort();
  }

  #then(step: () => void): void {
    if (this.#over) return;
    this.#steps.push(step);
    if (this.#steps.length === 1) step();
  }

  #stepped(error: Error | undefined, event: CoreEvent): void {
    if (this.#over) return;
    if (error !== undefined) return this.#failed(error);
    if (event.type === "snapshotInstalled") this.#over = true;
    this.#steps.shift();
    this.#steps[0]?.();
    this.#options.accept(event);
  }

  #failed({ message }: Error): void {
    this.abandon();
    this.#steps.length = 0;
    this.#options.accept({ type: "receptionFailed", at: this.#at, reason: message });
    endIfStorageFailed(this.#options);
  }
}
