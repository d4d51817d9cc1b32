/**
 * The table of sessions in the replicated state: what makes a retried request run once.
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

/** Made of few objects: there may be hundreds of thousands, and for each that is new a garbage collector stops the process. */
export class Session {
  readonly opened: Viewstamp;
  readonly ttlMs: number;
  /** The last number executed; all before it were too. */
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

  /** Those that are not acknowledged, one for each number in their order. */
  get replies(): readonly Uint8Array[] {
    return this.#replies;
  }

  /** `retainedBytes` of its replies. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  replyTo(number: number): Uint8Array | undefined {
    return this.#replies[number - this.#acknowledgedThrough - 1];
  }

  /** The reply of the next number. */
  keep(reply: Uint8Array): void {
    this.#replyBytes += reply.length + REPLY_OVERHEAD_BYTES;
    if (this.#replies.length === 0) this.#replies = [reply];
    else this.#replies.push(reply);
  }

  /** Forgets replies the client has. A client can't have a reply of a number not executed. */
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

/** What a session was at a moment; replies are never changed once made. */
export interface NotedSession {
  readonly opened: Viewstamp;
  readonly ttlMs: number;
  readonly lastNumber: number;
  readonly acknowledgedThrough: number;
  readonly replies: readonly Uint8Array[];
}

function noteOf({ opened, ttlMs, lastNumber, acknowledgedThrough, replies }: Session): NotedSession {
  return { opened, ttlMs, lastNumber, acknowledgedThrough, replies: replies.slice() };
}

/**
 * All sessions as they were when it was made, given one by one. To note them all at once would take long, so only one that
 * is about to change before its turn is noted at once.
 */
export class SessionMoment implements Iterator<NotedSession, undefined> {
  readonly size: number;
  /** In the order of the places that opened them. */
  readonly #sessions: Iterator<[number, Session]>;
  /** Of the session that was opened last by then. */
  readonly #last: number;
  readonly #noted: Map<Session, NotedSession> = new Map();
  readonly #over: () => void;
  #next: Session | undefined;

  constructor(sessions: Iterator<[number, Session]>, size: number, last: number, over: () => void) {
    this.#sessions = sessions;
    this.size = size;
    this.#last = last;
    this.#over = over;
    this.#advance();
  }

  next(): IteratorResult<NotedSession, undefined> {
    const session = this.#next;
    if (session === undefined) return this.return();
    this.#advance();
    const value = this.#noted.get(session) ?? noteOf(session);
    this.#noted.delete(session);
    return { done: false, value };
  }

  return(): IteratorResult<NotedSession, undefined> {
    this.#next = undefined;
    this.#noted.clear();
    this.#over();
    return { done: true, value: undefined };
  }

  /** The session will not be what it is any longer. */
  before(session: Session): void {
    const { seqno } = session.opened;
    if (this.#next === undefined || seqno < this.#next.opened.seqno || seqno > this.#last) return;
    if (!this.#noted.has(session)) this.#noted.set(session, noteOf(session));
  }

  #advance(): void {
    const next = this.#sessions.next();
    this.#next = next.done === true ? undefined : next.value[1];
  }
}

export class SessionTable {
  /** By the place of the entry that opened it. A `Map` of so many stops the process when it grows. */
  readonly #bySeqno: VersionedMap<number, Session> = new VersionedMap();
  /** Looked at now. */
  readonly #moments: Set<SessionMoment> = new Set();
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

  /** The session that was opened at this place, in whatever view. */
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

  /** To be called before a session is changed. */
  changes(session: Session): void {
    if (this.#moments.size > 0) for (const moment of this.#moments) moment.before(session);
  }

  /** The sessions as they are now, whatever happens to them; drained or returned, it costs nothing more. */
  moment(): SessionMoment {
    const over = (): unknown => this.#moments.delete(moment);
    const moment: SessionMoment = new SessionMoment(this.#bySeqno.snapshot(), this.size, this.#last, over);
    this.#moments.add(moment);
    return moment;
  }

  restore(session: Session): void {
    const { seqno } = session.opened;
    this.#bySeqno.set(seqno, session);
    this.#last = Math.max(this.#last, seqno);
  }

  /** Those that were opened at this place and after it; none may be opened or ended meanwhile. */
  *from(seqno: number): IterableIterator<Session> {
    for (const [, session] of this.#bySeqno.entries(seqno)) yield session;
  }

  /** All of them, as `from` gives them. */
  [Symbol.iterator](): IterableIterator<Session> {
    return this.from(0);
  }
}
