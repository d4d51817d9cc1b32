/**
 * Stores the client sessions, as a part of the replicated state. A session retains each reply until the client
 * acknowledges it, so that a retried request gets the same reply and is executed only once.
 * @module
 */
import { type SessionId, sessionIdOf } from "../../protocol/session.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import { VersionedMap } from "../../util/versioned-map.ts";

const NO_REPLIES: Uint8Array[] = [];

/** The memory of a byte array besides its contents. */
const REPLY_OVERHEAD_BYTES = 128;

/** The memory that these replies take. */
export function retainedBytes(replies: readonly Uint8Array[]): number {
  return replies.reduce((sum, reply) => sum + reply.length + REPLY_OVERHEAD_BYTES, 0);
}

/**
 * Uses few objects, because there may be hundreds of thousands of sessions, and each new object lengthens garbage
 * collection.
 */
export class Session {
  readonly opened: Viewstamp;
  readonly ttlMs: number;
  /** The number of the last executed request. All earlier ones were executed too. */
  lastNumber = 0;
  /** The client has the replies through this number. */
  #acknowledgedThrough = 0;
  #replies: Uint8Array[] = NO_REPLIES;
  #replyBytes = 0;
  #id: SessionId | undefined;

  constructor(opened: Viewstamp, ttlMs: number) {
    this.opened = opened;
    this.ttlMs = ttlMs;
  }

  get id(): SessionId {
    this.#id ??= sessionIdOf(this.opened);
    return this.#id;
  }

  get acknowledgedThrough(): number {
    return this.#acknowledgedThrough;
  }

  /** The unacknowledged replies, in the order of their request numbers. */
  get replies(): readonly Uint8Array[] {
    return this.#replies;
  }

  /** The memory that the unacknowledged replies take. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  replyTo(number: number): Uint8Array | undefined {
    return this.#replies[number - this.#acknowledgedThrough - 1];
  }

  /** Retains the reply to the next request. */
  keep(reply: Uint8Array): void {
    this.#replyBytes += reply.length + REPLY_OVERHEAD_BYTES;
    if (this.#replies.length === 0) this.#replies = [reply];
    else this.#replies.push(reply);
  }

  /**
   * Drops the replies that the client has received. `through` is capped, because a request that has not run has no
   * reply.
   */
  acknowledge(through: number): void {
    const bound = Math.min(through, this.lastNumber);
    const count = bound - this.#acknowledgedThrough;
    if (count <= 0) return;
    if (count >= this.#replies.length) {
      this.#replies = NO_REPLIES;
      this.#replyBytes = 0;
    } else this.#replyBytes -= retainedBytes(this.#replies.splice(0, count));
    this.#acknowledgedThrough = bound;
  }
}

/** A copy of a session at one moment. It shares the replies' bytes, which never change. */
export interface FrozenSession {
  readonly opened: Viewstamp;
  readonly ttlMs: number;
  readonly lastNumber: number;
  readonly acknowledgedThrough: number;
  /** The replies after `acknowledgedThrough`, in order. */
  readonly replies: readonly Uint8Array[];
}

function copyOf({ opened, ttlMs, lastNumber, acknowledgedThrough, replies }: Session): FrozenSession {
  return { opened, ttlMs, lastNumber, acknowledgedThrough, replies: replies.slice() };
}

/**
 * Iterates over the sessions as they were when the iterator was created. Copying them all at once would block, so a
 * session is copied early only if it is about to change.
 */
export class SessionsSnapshot implements Iterator<FrozenSession, undefined> {
  readonly size: number;
  /** Ordered by the seqno of their `open` entries. */
  readonly #sessions: Iterator<[number, Session]>;
  /** The seqno of the newest session that this snapshot includes. */
  readonly #last: number;
  readonly #copied: Map<Session, FrozenSession> = new Map();
  readonly #onDone: () => void;
  #next: Session | undefined;

  constructor(sessions: Iterator<[number, Session]>, size: number, last: number, onDone: () => void) {
    this.#sessions = sessions;
    this.size = size;
    this.#last = last;
    this.#onDone = onDone;
    this.#advance();
  }

  next(): IteratorResult<FrozenSession, undefined> {
    const session = this.#next;
    if (session === undefined) return this.return();
    this.#advance();
    const value = this.#copied.get(session) ?? copyOf(session);
    this.#copied.delete(session);
    return { done: false, value };
  }

  return(): IteratorResult<FrozenSession, undefined> {
    this.#next = undefined;
    this.#copied.clear();
    this.#onDone();
    return { done: true, value: undefined };
  }

  /** Copies a session that is about to change, if the iteration has yet to reach it. */
  before(session: Session): void {
    const { seqno } = session.opened;
    if (this.#next === undefined || seqno < this.#next.opened.seqno || seqno > this.#last) return;
    if (!this.#copied.has(session)) this.#copied.set(session, copyOf(session));
  }

  #advance(): void {
    const next = this.#sessions.next();
    this.#next = next.done === true ? undefined : next.value[1];
  }
}

export class SessionTable {
  /** Keyed by the `open` entry's seqno. A plain `Map` this large would block the event loop whenever it grows. */
  readonly #bySeqno: VersionedMap<number, Session> = new VersionedMap();
  /** The snapshots in progress. */
  readonly #snapshots: Set<SessionsSnapshot> = new Set();
  #last = 0;
  /** The sum of `replyBytes` over all sessions. Code that changes a session's replies updates it. */
  replyBytes = 0;

  get size(): number {
    return this.#bySeqno.size;
  }

  open(at: Viewstamp, ttlMs: number): Session {
    const session = new Session({ vid: at.vid, seqno: at.seqno }, ttlMs);
    this.restore(session);
    return session;
  }

  get(opened: Viewstamp): Session | undefined {
    const session = this.at(opened.seqno);
    return session?.opened.vid === opened.vid ? session : undefined;
  }

  /** The session that was opened at this seqno, in any view. */
  at(seqno: number): Session | undefined {
    return this.#bySeqno.get(seqno);
  }

  end(opened: Viewstamp): Session | undefined {
    const session = this.get(opened);
    if (session === undefined) return undefined;
    this.changes(session);
    this.replyBytes -= session.replyBytes;
    this.#bySeqno.delete(opened.seqno);
    return session;
  }

  /** Must be called before a session changes, so that the snapshots in progress can copy it. */
  changes(session: Session): void {
    if (this.#snapshots.size > 0) for (const snapshot of this.#snapshots) snapshot.before(session);
  }

  /** Returns the current sessions, unaffected by later changes. Exhaust the iterator or call its `return`. */
  snapshot(): SessionsSnapshot {
    const onDone = (): unknown => this.#snapshots.delete(snapshot);
    const snapshot: SessionsSnapshot = new SessionsSnapshot(this.#bySeqno.snapshot(), this.size, this.#last, onDone);
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  restore(session: Session): void {
    const { seqno } = session.opened;
    this.#bySeqno.set(seqno, session);
    this.#last = Math.max(this.#last, seqno);
  }

  /** The sessions opened at or after `seqno`. No session may be opened or ended during the iteration. */
  *from(seqno: number): IterableIterator<Session> {
    for (const [, session] of this.#bySeqno.entries(seqno)) yield session;
  }

  [Symbol.iterator](): IterableIterator<Session> {
    return this.from(0);
  }
}
