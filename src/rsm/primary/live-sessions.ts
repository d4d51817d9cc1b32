/**
 * What the primary of an active view knows of sessions beyond the replicated state: their connection, their silence, and
 * which number was stamped last. Begun anew at every activation: every session then has a full TTL (docs/internals/replication.md).
 * @module
 */
import { VersionedMap } from "../../util/versioned-map.ts";
import type { Session, SessionTable } from "../state/sessions.ts";

export class LiveSession {
  readonly session: Session;
  /** The client connection it spoke on last. */
  client: number | undefined;
  /** The connection that was sent the outstanding notices. */
  attachedTo: number | undefined;
  heardAt: number;
  /** The last number stamped, applied or not. */
  lastAppended: number;
  /** The last number that earlier views have executed. */
  readonly inherited: number;
  /** Its end has been lastAppended: nothing more is confirmed for it. */
  ending = false;
  /** The seqno of its last command in this view. */
  lastCommandAt = 0;
  /** The numbers that were refused with `QUOTA_EXCEEDED` and are not yet filled by a skip. */
  overQuota: Set<number> | undefined;

  constructor(session: Session, now: number) {
    this.session = session;
    this.heardAt = now;
    this.lastAppended = session.lastNumber;
    this.inherited = session.lastNumber;
  }
}

/** Very many are looked at so often at most. A session may end later than it could: its client trusts it no longer for that. */
const LOOK_EVERY_MS = 250;

export class LiveSessions {
  /** So many are looked at in one go. */
  readonly #sliceSessions: number;
  /** By the place of the entry that opened the session: those that somebody has asked for since the activation. */
  readonly #bySeqno: VersionedMap<number, LiveSession> = new VersionedMap();
  readonly #byClient: Map<number, Set<LiveSession>> = new Map();
  /** All there are: the state's. */
  #sessions: SessionTable | undefined;
  /** The look takes more than one go. */
  #isLong = false;
  #begunAt = 0;
  /** No session can be overdue before this moment. */
  #checkAt = Number.NEGATIVE_INFINITY;
  /** Where a look at all sessions has come to; it meets those that are opened meanwhile, too. */
  #lookFrom: number | undefined;
  /** Of those looked at, when the first can be overdue. */
  #earliest = Number.POSITIVE_INFINITY;

  constructor(sliceSessions: number) {
    this.#sliceSessions = sliceSessions;
  }

  /** The view is active: every session has a full TTL. There may be very many, so nothing is made of them yet. */
  begin(sessions: SessionTable, now: number): void {
    this.#sessions = sessions;
    this.#begunAt = now;
    this.#checkAt = now;
    this.#lookFrom = undefined;
  }

  get(seqno: number): LiveSession | undefined {
    const known = this.#bySeqno.get(seqno);
    if (known !== undefined) return known;
    const session = this.#sessions?.at(seqno);
    return session && this.add(session, this.#begunAt);
  }

  add(session: Session, now: number): LiveSession {
    const live = new LiveSession(session, now);
    this.#bySeqno.set(session.opened.seqno, live);
    this.#checkAt = Math.min(this.#checkAt, now + session.ttlMs);
    return live;
  }

  remove(seqno: number): void {
    const live = this.#bySeqno.get(seqno);
    if (live === undefined) return;
    this.#bySeqno.delete(seqno);
    this.#detach(live);
  }

  heard(live: LiveSession, client: number, now: number): void {
    live.heardAt = now;
    // The later a connection was made, the higher its number: what an older one still delivers takes nothing from a newer.
    if (live.client !== undefined && live.client >= client) return;
    this.#detach(live);
    live.client = client;
    const sessions = this.#byClient.get(client);
    if (sessions === undefined) this.#byClient.set(client, new Set([live]));
    else sessions.add(live);
  }

  clientGone(client: number): void {
    for (const live of this.#byClient.get(client) ?? []) {
      live.client = undefined;
      // What is notified from now on does not reach it.
      live.attachedTo = undefined;
    }
    this.#byClient.delete(client);
  }

  /** Whether some session may be silent for longer than its TTL: then all are to be looked at. */
  mayBeOverdue(now: number): boolean {
    return this.isScanning || now >= this.#checkAt;
  }

  /** Not all have been looked at. */
  get isScanning(): boolean {
    return this.#lookFrom !== undefined;
  }

  /**
   * Looks at the next few sessions; gives the first that is silent for longer than its TTL and not ending yet. There may be
   * very many: whoever looks goes on while `isScanning`, a few at a time.
   */
  nextOverdue(now: number): LiveSession | undefined {
    if (this.#lookFrom === undefined) {
      this.#lookFrom = 0;
      this.#isLong = false;
      this.#earliest = Number.POSITIVE_INFINITY;
    }
    let looks = 0;
    for (const session of this.#sessions?.from(this.#lookFrom) ?? []) {
      this.#lookFrom = session.opened.seqno + 1;
      const live = this.#bySeqno.get(session.opened.seqno);
      if (live?.ending !== true) {
        const due = (live?.heardAt ?? this.#begunAt) + session.ttlMs;
        if (due < now) return live ?? this.add(session, this.#begunAt);
        this.#earliest = Math.min(this.#earliest, due);
      }
      if (++looks < this.#sliceSessions) continue;
      this.#isLong = true;
      return undefined;
    }
    this.#lookFrom = undefined;
    // Where many fall silent each at its own moment, each would be a look at all.
    this.#checkAt = this.#isLong ? Math.max(this.#earliest, now + LOOK_EVERY_MS) : this.#earliest;
    return undefined;
  }

  #detach(live: LiveSession): void {
    if (live.client === undefined) return;
    const sessions = this.#byClient.get(live.client);
    sessions?.delete(live);
    if (sessions?.size === 0) this.#byClient.delete(live.client);
    live.client = undefined;
  }
}
