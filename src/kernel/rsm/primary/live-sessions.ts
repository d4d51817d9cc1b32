/**
 * Tracks what the primary knows about client sessions beyond the replicated state: their connections, the time of their
 * last message, and their last appended request. The primary uses it to order requests and to expire silent sessions.
 * It starts empty in each view, so after a failover every session has its full TTL (docs/internals/replication.md).
 * @module
 */
import type { Viewstamp } from "../../protocol/view.ts";
import { VersionedMap } from "../../util/versioned-map.ts";
import type { Session, SessionTable } from "../state/sessions.ts";

export class LiveSession {
  readonly session: Session;
  /** The newest client connection that has used the session. */
  client: number | undefined;
  /** The connection that was sent the outstanding notices. */
  attachedTo: number | undefined;
  lastContactAt: number;
  /** The number of the session's last request in the log, executed or not. */
  lastAppended: number;
  /** The number of the last request that was executed in an earlier view. */
  readonly lastOfEarlierViews: number;
  /** The session's `end` entry has been appended, so no further keep-alive is confirmed. */
  ending = false;
  /** The seqno of the session's last command in this view. */
  lastCommandAt = 0;
  /** Like `lastCommandAt`, but only for commands to machines that do not count their own memory. */
  lastUncountedAt = 0;
  /** The request numbers that were refused with `QUOTA_EXCEEDED`, until the client sends a `skip` for them. */
  overQuota: Set<number> | undefined;

  constructor(session: Session, now: number) {
    this.session = session;
    this.lastContactAt = now;
    this.lastAppended = session.lastNumber;
    this.lastOfEarlierViews = session.lastNumber;
  }
}

/**
 * The shortest interval between scans that need several slices. Expiring a session late is safe, because the client
 * stops relying on the session when its TTL ends.
 */
const MIN_SCAN_INTERVAL_MS = 250;

export class LiveSessions {
  /** The sessions that one call of `nextOverdue` visits. */
  readonly #sliceSessions: number;
  /** Keyed by the seqno of the `open` entry. Contains only the sessions used since the view became active. */
  readonly #bySeqno: VersionedMap<number, LiveSession> = new VersionedMap();
  readonly #byClient: Map<number, Set<LiveSession>> = new Map();
  /** Every session of the replicated state. */
  #sessions: SessionTable | undefined;
  /** The current scan has needed more than one slice. */
  #isLong = false;
  #begunAt = 0;
  /** No session can be overdue before this moment. */
  #checkAt = Number.NEGATIVE_INFINITY;
  /** The seqno at which the current scan continues. The scan also visits sessions that are opened meanwhile. */
  #scanFrom: number | undefined;
  /** The earliest expiry among the sessions that the current scan has visited. */
  #earliest = Number.POSITIVE_INFINITY;

  constructor(sliceSessions: number) {
    this.#sliceSessions = sliceSessions;
  }

  /** Gives every session a full TTL. There may be very many sessions, so their records are created on first use. */
  begin(sessions: SessionTable, now: number): void {
    this.#sessions = sessions;
    this.#begunAt = now;
    this.#checkAt = now;
    this.#scanFrom = undefined;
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

  recordContact(live: LiveSession, client: number, now: number): void {
    live.lastContactAt = now;
    // Later connections have higher numbers. A late message on an older connection must not take the session back.
    if (live.client !== undefined && live.client >= client) return;
    this.#detach(live);
    live.client = client;
    this.#byClient.getOrInsertComputed(client, () => new Set()).add(live);
  }

  clientGone(client: number): void {
    for (const live of this.#byClient.get(client) ?? []) {
      live.client = undefined;
      // Notices are lost from now on, so the next connection must be sent the outstanding ones.
      live.attachedTo = undefined;
    }
    this.#byClient.delete(client);
  }

  /** The next scan expires the session, unless its client is heard from first. */
  makeOverdue(opened: Viewstamp): void {
    const live = this.get(opened.seqno);
    if (live?.session.opened.vid !== opened.vid) return;
    live.lastContactAt = Number.NEGATIVE_INFINITY;
    this.#checkAt = Number.NEGATIVE_INFINITY;
  }

  /** Whether a scan for expired sessions is due or in progress. */
  mayBeOverdue(now: number): boolean {
    return this.isScanning || now >= this.#checkAt;
  }

  get checkAt(): number {
    return this.#checkAt;
  }

  get isScanning(): boolean {
    return this.#scanFrom !== undefined;
  }

  /**
   * Scans the next slice of sessions, and returns the first that is past its TTL and not yet ending. The caller repeats
   * the call while `isScanning`.
   */
  nextOverdue(now: number): LiveSession | undefined {
    if (this.#scanFrom === undefined) {
      this.#scanFrom = 0;
      this.#isLong = false;
      this.#earliest = Number.POSITIVE_INFINITY;
    }
    let visited = 0;
    for (const session of this.#sessions?.from(this.#scanFrom) ?? []) {
      this.#scanFrom = session.opened.seqno + 1;
      const live = this.#bySeqno.get(session.opened.seqno);
      if (live?.ending !== true) {
        const due = (live?.lastContactAt ?? this.#begunAt) + session.ttlMs;
        if (due < now) return live ?? this.add(session, this.#begunAt);
        this.#earliest = Math.min(this.#earliest, due);
      }
      if (++visited < this.#sliceSessions) continue;
      this.#isLong = true;
      return undefined;
    }
    this.#scanFrom = undefined;
    // Without a minimum interval, sessions that expire at different times would each cause a full scan.
    this.#checkAt = this.#isLong ? Math.max(this.#earliest, now + MIN_SCAN_INTERVAL_MS) : this.#earliest;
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
