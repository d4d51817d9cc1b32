/**
 * Sends the primary's snapshot to one follower, which is either catching up or has diverged. Only a few chunks are in
 * flight at a time, so that they never delay a heartbeat.
 * @module
 */
import { timeout } from "../../config/timeouts.ts";
import { MAX_CHUNK_BYTES } from "../../protocol/machine.ts";
import type { SnapshotWant } from "../../protocol/messages.ts";
import { type NodeId, sameViewstamp, type View, type Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"snapshots">;

/** A snapshot, and the first of its chunks that the follower lacks. */
type Position = Pick<SnapshotWant, "at" | "next">;

/** How far one snapshot has been sent. Chunks are counted from 0. */
interface Cursor {
  readonly at: Viewstamp;
  /** The chunks before this one have been requested from the storage. */
  requested: number;
  /** The follower last asked for this chunk. */
  wanted: number;
  /** When the follower last asked for a new chunk, or when lost chunks were last sent again. */
  progressAt: number;
  /**
   * When the follower last reported that it still waits for chunks. That is not progress, because the chunks may be
   * lost.
   */
  reportedAt?: number;
  /** The highest `wanted` on any connection. */
  furthest: number;
  /** The chunks before this one are counted in `loadedBytes`. */
  counted: number;
}

/** The chunks in flight to one follower. */
const WINDOW_CHUNKS = 8;

export class SnapshotTransfer {
  /** When the follower last acknowledged a chunk that it never had before. */
  advancedAt: number = Number.NEGATIVE_INFINITY;
  /** The bytes that were sent of the current snapshot, counting each chunk once. */
  loadedBytes = 0;
  readonly #node: Dependencies;
  readonly #vid: number;
  readonly #to: NodeId;
  readonly #onStart: (() => void) | undefined;
  #cursor: Cursor | undefined;
  /** True if the cursor is from an earlier connection, and the transfer is not yet resumed or abandoned. */
  #isInterrupted = false;

  /** `onStart` is called each time that the transfer starts over. */
  constructor(node: Dependencies, { vid }: View, to: NodeId, onStart?: () => void) {
    this.#node = node;
    this.#vid = vid;
    this.#to = to;
    this.#onStart = onStart;
  }

  /** Whether a snapshot is being sent on the current connection. */
  get isRunning(): boolean {
    return this.#cursor !== undefined && !this.#isInterrupted;
  }

  /** Whether the follower lost its connection while it had part of the newest snapshot. */
  get canResume(): boolean {
    const cursor = this.#cursor;
    return this.#isInterrupted && cursor !== undefined && this.#isNewest(cursor.at) && cursor.furthest > 0;
  }

  /** Whether the follower has recently asked for chunks or reported its position in the snapshot. */
  isAlive(now: number): boolean {
    if (this.#cursor === undefined) return false;
    const { progressAt, reportedAt = progressAt } = this.#cursor;
    return now - Math.max(progressAt, reportedAt) <= timeout(this.#node.options, "idleTransfer");
  }

  /** Offers the newest snapshot, and waits for the request for its first chunk. */
  start(now: number): void {
    const snapshot = this.#node.snapshots.newest;
    this.#onStart?.();
    if (snapshot !== undefined) this.#begin(snapshot.at, 0, now);
    this.offer();
  }

  offer(): void {
    const { snapshots, output, config } = this.#node;
    if (snapshots.newest === undefined) return;
    const { at, chunks } = snapshots.newest;
    output.path("snapshotOffered");
    output.send(this.#to, { type: "snapshotOffer", vid: this.#vid, at, chunks }, config.viewWrite);
  }

  /**
   * Called when the follower reports a partial snapshot. If it is still the newest snapshot, an interrupted transfer
   * resumes. On the same connection nothing is resent: the chunks may just be slow, and the follower asks for lost
   * chunks.
   */
  resume(position: Position, now: number): void {
    const snapshot = this.#node.snapshots.newest;
    // If the follower has all these chunks and still waits, its chunk count came from a node that split the state
    // differently.
    if (snapshot === undefined || !sameViewstamp(snapshot.at, position.at) || position.next >= snapshot.chunks)
      return this.start(now);
    const cursor = this.#cursorAt(position.at);
    if (cursor !== undefined && !this.#isInterrupted) {
      cursor.reportedAt = now;
      // The follower's requests use a separate connection, which may have broken and lost a request.
      if (position.next > cursor.wanted) this.onWant(position, now);
      return;
    }
    this.#node.output.path("transferResumed");
    this.#begin(position.at, position.next, now);
    // Restart the stall timer, however long the follower was away.
    this.advancedAt = now;
    this.#readChunks();
  }

  onWant(want: Position, now: number): void {
    if (!this.#isNewest(want.at)) return this.start(now);
    const cursor = this.#cursorAt(want.at);
    if (cursor === undefined) {
      this.#begin(want.at, want.next, now);
    } else {
      const moved = want.next > cursor.wanted;
      // A repeated request for the same chunk after `suspectMs` means that the chunks in flight were lost.
      const isLost = !moved && now - cursor.progressAt >= this.#node.options.suspectMs;
      cursor.wanted = want.next;
      cursor.requested = isLost ? want.next : Math.max(cursor.requested, want.next);
      if (moved || isLost) cursor.progressAt = now;
      if (want.next > cursor.furthest) {
        cursor.furthest = want.next;
        this.advancedAt = now;
      }
    }
    this.#readChunks();
  }

  onChunkRead(at: Viewstamp, index: number, bytes: Uint8Array | undefined, now: number): void {
    const { output, config } = this.#node;
    const cursor = this.#cursorAt(at);
    if (cursor === undefined) return;
    if (bytes === undefined) {
      // The snapshot is gone. Offer the newer snapshot if it is known; otherwise wait for the next request.
      if (!this.#isNewest(at)) this.start(now);
      return;
    }
    if (index === cursor.counted) {
      cursor.counted++;
      this.loadedBytes += bytes.length;
    }
    output.send(this.#to, { type: "snapshotChunk", vid: this.#vid, at, index, bytes }, config.viewWrite);
  }

  /** The connection was lost or replaced. */
  interrupt(): void {
    this.#isInterrupted = true;
  }

  abandon(): void {
    this.#cursor = undefined;
  }

  #isNewest(at: Viewstamp): boolean {
    const { newest } = this.#node.snapshots;
    return newest !== undefined && sameViewstamp(newest.at, at);
  }

  #cursorAt(at: Viewstamp): Cursor | undefined {
    return this.#cursor !== undefined && sameViewstamp(this.#cursor.at, at) ? this.#cursor : undefined;
  }

  #begin(at: Viewstamp, next: number, now: number): void {
    const before = this.#cursorAt(at);
    const isKnown = before !== undefined && before.furthest >= next;
    const { furthest, counted } = isKnown ? before : { furthest: next, counted: next };
    this.#cursor = { at, requested: next, wanted: next, progressAt: now, furthest, counted };
    this.#isInterrupted = false;
    if (isKnown) return;
    // Chunks that were sent in an earlier view count too. Otherwise each view change would shrink the log retained for
    // the follower.
    this.loadedBytes = next * MAX_CHUNK_BYTES;
    this.advancedAt = now;
  }

  #readChunks(): void {
    const { snapshots, output } = this.#node;
    const cursor = this.#cursor;
    if (cursor === undefined || snapshots.newest === undefined) return;
    const end = Math.min(cursor.wanted + WINDOW_CHUNKS, snapshots.newest.chunks);
    for (; cursor.requested < end; cursor.requested++) {
      output.push({ type: "readChunk", to: this.#to, at: cursor.at, index: cursor.requested });
    }
  }
}
