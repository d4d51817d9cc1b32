/**
 * What the primary of a view does for clients: it stamps their requests in order of arrival, answers once they are
 * committed and executed, confirms queries and keep-alives, and ends silent sessions (docs/internals/replication.md).
 * @module
 */
import type { ClientMessage, RefusalCode, Request, SubscriberMessage } from "../../protocol/client-messages.ts";
import { makeEntry } from "../../protocol/codec/entry-codec.ts";
import { encodeUpgrade } from "../../protocol/codec/upgrade-body.ts";
import { encodeValue } from "../../protocol/codec/values.ts";
import type { Entry, EntryKind } from "../../protocol/entry.ts";

import type { Gauge, Notice } from "../../protocol/machine.ts";
import type { Confirmed } from "../../protocol/messages.ts";
import { parseSessionId } from "../../protocol/session.ts";
import { type Identity, ORIGIN, type Viewstamp } from "../../protocol/view.ts";
import type { Components } from "../components.ts";
import { Confirmation, type KeptAlive, type Read } from "../reads/confirmation.ts";
import { answerQuery } from "../reads/queries.ts";
import { type Subscriber, Subscriptions } from "../reads/subscriptions.ts";
import type { StateExports } from "../snapshots/exports.ts";
import type { Session } from "../state/sessions.ts";
import type { AppliedEntry } from "../state/state.ts";
import type { Leadership } from "./leadership.ts";
import { type LiveSession, LiveSessions } from "./live-sessions.ts";
import { MemoryLimits } from "./memory-limits.ts";

const EMPTY = new Uint8Array(0);

/** The body of the end of a session that fell silent; that of one that its client has ended is empty. */
const FELL_SILENT = new Uint8Array([1]);

/** While a machine waits for a moment, as much time is lost at most where all nodes are stopped: only the log outlives that. */
const TIME_KEPT_EVERY_MS = 600_000;

/** Whoever asked for an entry that has no session to answer through. */
interface Asker {
  readonly client: number;
  readonly xid: number;
}

type Open = Extract<ClientMessage, { type: "open" }>;
type End = Extract<ClientMessage, { type: "end" }>;
type KeepAlive = Extract<ClientMessage, { type: "keepAlive" }>;
type Query = Extract<ClientMessage, { type: "query" }>;
type Copy = Extract<ClientMessage, { type: "copy" }>;

export class Serving {
  readonly #node: Components;
  readonly #leadership: Leadership;
  readonly #confirmation: Confirmation;
  readonly #subscriptions: Subscriptions;
  readonly #copies: StateExports;
  readonly #limits: MemoryLimits;
  readonly #live: LiveSessions;
  readonly #askers: Map<number, Asker> = new Map();
  #pendingBytes = 0;
  #pendingOpens = 0;
  #tickStamped = 0;
  #taking = false;
  /** What is stamped cannot be committed for now; it has been answered so. */
  #blocked = false;

  constructor(node: Components, leadership: Leadership, copies: StateExports) {
    this.#node = node;
    this.#leadership = leadership;
    this.#copies = copies;
    this.#limits = new MemoryLimits(node);
    this.#live = new LiveSessions(node.scheduler.limits.sliceSessions);
    this.#confirmation = new Confirmation(node, leadership.view);
    this.#subscriptions = new Subscriptions(node);
  }

  get subscriptionGauge(): Gauge {
    return this.#subscriptions.gauge;
  }

  /** Whether requests are stamped now. */
  get isTaking(): boolean {
    // An admission may have begun in this very step.
    return this.#taking && !this.#leadership.admission.blocksAppends;
  }

  /** The view has just become active: every session gets a full TTL. */
  activate(now: number): void {
    this.#live.begin(this.#node.state.sessions, now);
  }

  /** Looks again whether requests can be taken; what waits is told if not. */
  refresh(now: number, impaired: boolean): void {
    const stalled = this.#leadership.isStalled(now);
    const taking = this.#leadership.isActive && !stalled && !impaired && !this.#leadership.admission.blocksAppends;
    if (this.#taking && !taking) this.#cancelReads();
    const blocked = stalled || impaired;
    if (blocked && !this.#blocked) this.#refuseStamped();
    this.#blocked = blocked;
    this.#taking = taking;
  }

  /** A step answers no more than it executes: many long answers are no long pause. */
  answerReads(now: number): void {
    const slice = this.#node.scheduler.newSlice();
    while (this.#confirmation.hasReadable && !slice.isFull) {
      slice.add(this.#answer(this.#confirmation.takeReadable() as Read, now));
    }
    if (this.#confirmation.hasReadable) this.#node.scheduler.requestContinue();
    this.#subscriptions.advance(now, this.#subscriptionTime);
  }

  /** The present time, but before the machines' next deadline: only the log may pass that (see `#answer`). */
  readonly #subscriptionTime = (now: number): number => {
    const { state, time } = this.#node;
    return Math.max(state.time, Math.min(time.at(now), (state.machine.nextDeadline() ?? Infinity) - 1));
  };

  /** This primary's view is over. */
  end(): void {
    this.#taking = false;
    this.#node.time.end();
    this.#cancelReads();
    this.#refuseStamped();
  }

  clientGone(client: number): void {
    this.#live.clientGone(client);
    this.#confirmation.clientGone(client);
    this.#subscriptions.clientGone(client);
  }

  onMessage(
    client: number,
    message: Exclude<ClientMessage, { type: "askStatus" | "askDigest" | "change" }>,
    now: number,
  ): void {
    switch (message.type) {
      case "request":
        return this.onRequest(client, message, now);
      case "open":
        return this.onOpen(client, message, now);
      case "end":
        return this.onEnd(client, message, now);
      case "query":
        return this.onQuery(client, message);
      case "copy":
        return this.onCopy(client, message);
      case "keepAlive":
        return this.onKeepAlive(client, message, now);
      default:
        return this.onSubscriber(client, message);
    }
  }

  onRequest(client: number, message: Request, now: number): void {
    if (!this.#leadership.isActive) return this.#refuse(client, message, "BUSY", "a view change is in progress");
    const session = this.#node.state.sessions.get(message.session);
    const live = this.#live.get(message.session.seqno);
    if (session === undefined || live === undefined) {
      return this.#isFromLater(message.session)
        ? this.#refuse(client, message, "BUSY", "the session belongs to a newer view than this node knows")
        : this.#refuse(client, message, "SESSION_EXPIRED", "the session has expired or is unknown");
    }
    if (live.ending) return this.#refuse(client, message, "BUSY", "the session is ending");
    this.#live.heard(live, client, now);
    if (message.number <= live.inherited) this.#node.output.path("executedInEarlierView");
    if (message.number <= session.lastNumber) return this.#replyAgain(client, message, session);
    if (message.number <= live.stamped) {
      // Stamped and not yet executed: it is answered then, on this connection.
      if (!this.isTaking) this.#refuse(client, message, "BUSY", "not committed yet", true);
      return undefined;
    }
    if (!this.isTaking)
      return this.#refuse(client, message, "BUSY", "the primary is not accepting requests at the moment");
    // Checked before the order, so that a pipeline of commands fails in one round trip.
    const refusal = this.#limits.refusal(live, message);
    if (refusal !== undefined) return this.#refuse(client, message, refusal.code, refusal.text);
    const invalid = message.skip ? undefined : this.#node.state.machine.refusal?.(message.body);
    if (invalid !== undefined) return this.#refuse(client, message, "INVALID", invalid);
    if (message.number !== live.stamped + 1) {
      return this.#refuse(client, message, "BUSY", `request ${live.stamped + 1} of the session must arrive first`);
    }
    const { options } = this.#node;
    // The acknowledgement that makes room may come with this very request.
    const acknowledged = Math.min(message.acknowledgedThrough, session.lastNumber);
    const kept = live.stamped - Math.max(session.acknowledgedThrough, acknowledged);
    if (this.#isFull(message.body.length)) return this.#refuse(client, message, "OVERLOADED", this.#fullText);
    if (kept >= options.maxSessionReplies) {
      const text = `the session has ${kept} unacknowledged requests (maxSessionReplies is ${options.maxSessionReplies})`;
      return this.#refuse(client, message, "OVERLOADED", text);
    }
    live.stamped = message.number;
    const kind = message.skip ? "skip" : "command";
    this.#stamp(kind, message.session, message, message.skip ? EMPTY : message.body, now);
    this.#limits.appended(live, this.#node.log.entry(this.#node.log.end));
    return undefined;
  }

  onOpen(client: number, message: Open, now: number): void {
    const { options, state } = this.#node;
    if (!this.isTaking)
      return this.#decline(client, message.xid, "BUSY", "the primary is not accepting requests at the moment");
    if (!(message.ttlMs >= options.minSessionTtlMs && message.ttlMs <= options.maxSessionTtlMs)) {
      const text = `a session's TTL must be ${options.minSessionTtlMs} to ${options.maxSessionTtlMs} ms, not ${message.ttlMs}`;
      return this.#decline(client, message.xid, "INVALID", text);
    }
    if (state.sessions.size + this.#pendingOpens >= options.maxSessions) {
      const text = `the cluster has reached its limit of ${options.maxSessions} sessions; close unused clients, or raise maxSessions (--max-sessions)`;
      return this.#decline(client, message.xid, "QUOTA_EXCEEDED", text);
    }
    if (this.#isFull(0)) return this.#decline(client, message.xid, "OVERLOADED", this.#fullText);
    const entry = this.#stamp("open", ORIGIN, undefined, encodeValue(message.ttlMs), now);
    this.#pendingOpens++;
    this.#askers.set(entry.seqno, { client, xid: message.xid });
    return undefined;
  }

  onEnd(client: number, message: End, now: number): void {
    const live = this.#live.get(message.session.seqno);
    const isUnknown = this.#node.state.sessions.get(message.session) === undefined;
    if (this.#leadership.isActive && isUnknown && !this.#isFromLater(message.session)) {
      this.#node.output.answer(client, { type: "ended", xid: message.xid });
      return undefined;
    }
    if (!this.isTaking || isUnknown || live === undefined || live.ending) {
      return this.#decline(client, message.xid, "BUSY", "the primary is not accepting requests at the moment");
    }
    const entry = this.#stampEnd(live, EMPTY, now);
    this.#askers.set(entry.seqno, { client, xid: message.xid });
    return undefined;
  }

  onKeepAlive(client: number, message: KeepAlive, now: number): void {
    if (!this.isTaking)
      return this.#decline(client, message.xid, "BUSY", "the primary is not accepting requests at the moment");
    const live = this.#live.get(message.session.seqno);
    if (live === undefined || this.#node.state.sessions.get(message.session) === undefined) {
      return this.#isFromLater(message.session)
        ? this.#decline(client, message.xid, "BUSY", "the session belongs to a newer view than this node knows")
        : this.#decline(client, message.xid, "SESSION_EXPIRED", "the session has expired or is unknown");
    }
    if (live.ending) return this.#decline(client, message.xid, "BUSY", "the session is ending");
    // Also if the reads of others leave no room for an answer.
    this.#live.heard(live, client, now);
    const { backlog } = this.#confirmation;
    if (!backlog.hasRoom(client, 0)) return this.#decline(client, message.xid, "OVERLOADED", backlog.refusal);
    this.#confirmation.add({ kind: "keepAlive", client, xid: message.xid, seqno: message.session.seqno });
    return undefined;
  }

  onQuery(client: number, message: Query): void {
    if (!this.isTaking)
      return this.#decline(client, message.xid, "BUSY", "the primary is not accepting requests at the moment");
    const { backlog } = this.#confirmation;
    if (!backlog.hasRoom(client, message.body.length))
      return this.#decline(client, message.xid, "OVERLOADED", backlog.refusal);
    this.#confirmation.add({ kind: "query", client, xid: message.xid, body: message.body, scope: message.scope });
    return undefined;
  }

  onSubscriber(client: number, message: SubscriberMessage): void {
    const { xid } = message;
    if (message.type === "unsubscribe") return this.#subscriptions.withdraw(client, xid);
    if (!this.isTaking)
      return this.#decline(client, xid, "BUSY", "the primary is not accepting requests at the moment");
    if (message.type === "ping") {
      const unchanged = this.#subscriptions.unchanged(client);
      const { output } = this.#node;
      const at = this.#node.state.appliedSeqno;
      return output.answer(client, {
        type: "pong",
        xid,
        at,
        intervalMs: this.#subscriptions.pingIntervalMs,
        unchanged,
      });
    }
    const refusal = this.#subscriptions.refusal(message);
    if (refusal !== undefined) return this.#decline(client, xid, "QUOTA_EXCEEDED", refusal);
    const { backlog } = this.#confirmation;
    if (!backlog.hasRoom(client, message.body.length)) return this.#decline(client, xid, "OVERLOADED", backlog.refusal);
    const subscriber = this.#subscriptions.add(client, message);
    this.#confirmation.add({ kind: "query", client, xid, body: subscriber.body, subscriber });
    return undefined;
  }

  /** A copy of the state begins where a query would be answered. */
  onCopy(client: number, { xid }: Copy): void {
    if (!this.isTaking)
      return this.#decline(client, xid, "BUSY", "the primary is not accepting requests at the moment");
    const { backlog } = this.#confirmation;
    if (!backlog.hasRoom(client, 0)) return this.#decline(client, xid, "OVERLOADED", backlog.refusal);
    this.#copies.asked(client);
    this.#confirmation.add({ kind: "copy", client, xid });
    return undefined;
  }

  onConfirmed(from: Identity, message: Confirmed): void {
    this.#keepAlive(this.#confirmation.onConfirmed(from, message));
  }

  /** Whether `flush` would do something. */
  get awaitsTurn(): boolean {
    return this.#confirmation.awaitsRound || this.#confirmation.hasReadable;
  }

  flush(now: number): void {
    if (!this.isTaking) return;
    this.#keepAlive(this.#confirmation.startRound(now));
    if (this.#confirmation.hasReadable) this.#node.scheduler.requestContinue();
  }

  tick(now: number): void {
    this.#refuseAll(this.#confirmation.tick(now));
    if (!this.isTaking) return;
    if (this.#live.mayBeOverdue(now)) this.#endSilent(now);
    this.#stampTick(now);
    this.#stampUpgrade(now);
  }

  /** The hands have time for the next slice. */
  continued(now: number): void {
    if (this.isTaking && this.#live.isLooking) this.#endSilent(now);
  }

  /** After an outage very many may be silent at once: a step looks at few, and ends fewer. */
  #endSilent(now: number): void {
    const slice = this.#node.scheduler.newSlice();
    do {
      const live = this.#live.nextOverdue(now);
      slice.add(0);
      if (live === undefined) continue;
      this.#node.output.path("sessionExpired");
      this.#stampEnd(live, FELL_SILENT, now);
    } while (this.#live.isLooking && !slice.isFull);
    if (this.#live.isLooking) this.#node.scheduler.requestContinue();
  }

  /** An entry was committed and executed: its session or asker is told, and its notices go out. */
  onApplied(entry: Entry, applied: AppliedEntry, now: number): void {
    if (applied.duplicate) this.#node.output.path("duplicateRecognised");
    if (entry.seqno > this.#leadership.start) this.#pendingBytes -= entry.bytes.length;
    switch (entry.kind) {
      case "command":
      case "skip":
        this.#limits.executed(entry, applied.reply);
        this.#reply(entry, applied);
        break;
      case "open":
        this.#opened(entry, now);
        break;
      case "end":
        this.#ended(entry);
        break;
      case "tick":
        break;
      case "upgrade":
        this.#leadership.upgrade.executed();
        this.#subscriptions.upgraded();
        break;
    }
    for (const notice of applied.notices) this.#notify(notice);
  }

  #reply(entry: Entry, { reply, thrown }: AppliedEntry): void {
    const client = this.#live.get(entry.session.seqno)?.client;
    if (client === undefined) return;
    const { session, number } = entry;
    if (thrown !== undefined) this.#node.output.answer(client, { type: "thrown", ...thrown });
    if (reply !== undefined) this.#node.output.answer(client, { type: "reply", session, number, body: reply });
    else if (this.#node.state.sessions.get(session) === undefined) {
      this.#refuse(client, { session, number }, "SESSION_EXPIRED", "the session has ended");
    }
  }

  #opened(entry: Entry, now: number): void {
    const session = this.#node.state.sessions.get(entry);
    const asker = this.#takeAsker(entry);
    if (session === undefined || entry.seqno <= this.#leadership.start) return;
    this.#pendingOpens--;
    const live = this.#live.add(session, now);
    if (asker === undefined) return;
    this.#live.heard(live, asker.client, now);
    const { opened, ttlMs } = session;
    this.#node.output.answer(asker.client, { type: "opened", xid: asker.xid, session: opened, ttlMs });
    this.#attach(live, asker.client);
  }

  #ended(entry: Entry): void {
    const asker = this.#takeAsker(entry);
    if (asker !== undefined) this.#node.output.answer(asker.client, { type: "ended", xid: asker.xid });
    this.#live.remove(entry.session.seqno);
  }

  #takeAsker(entry: Viewstamp): Asker | undefined {
    const asker = this.#askers.get(entry.seqno);
    this.#askers.delete(entry.seqno);
    return asker;
  }

  #notify({ session, body }: Notice): void {
    const opened = parseSessionId(session);
    const client = opened === undefined ? undefined : this.#live.get(opened.seqno)?.client;
    if (opened === undefined || client === undefined) return;
    this.#node.output.answer(client, { type: "notice", session: opened, body });
  }

  /** Returns the bytes of query and answer. */
  #answer(read: Read, now: number): number {
    if (read.kind === "copy") {
      this.#copies.begin(read.client, read.xid);
      return 0;
    }
    // Queries run at the present time, because the last entry may be old. But only the log's time survives a fail-over,
    // so a query never runs past a machine's deadline before the log does. Otherwise an expired key could come back.
    const { state, time, log } = this.#node;
    const present = time.at(now);
    const isPastDeadline = state.time < present && (state.machine.nextDeadline() ?? Infinity) <= present;
    if (read.subscriber !== undefined && (!isPastDeadline || read.isDeferred === true)) {
      this.#subscriptions.confirmed(read.subscriber, now);
      return read.body.length;
    }
    if (!isPastDeadline) return answerQuery(this.#node, read, present);
    if (read.isDeferred === true) return answerQuery(this.#node, read, state.time);
    if (!this.isTaking) {
      this.#refuseAll([read]);
      return 0;
    }
    if (log.end === state.appliedSeqno || log.entry(log.end).time < present)
      this.#tickStamped = this.#stamp("tick", ORIGIN, undefined, EMPTY, now).seqno;
    this.#confirmation.defer(read, log.end);
    return 0;
  }

  #keepAlive(confirmed: readonly KeptAlive[]): void {
    for (const { client, xid, seqno } of confirmed) this.#keptAlive(client, xid, seqno);
  }

  #keptAlive(client: number, xid: number, seqno: number): undefined {
    const live = this.#live.get(seqno);
    if (live === undefined) return this.#decline(client, xid, "SESSION_EXPIRED", "the session has ended");
    // Once the end is stamped, nothing more is confirmed for the session.
    if (live.ending) return this.#decline(client, xid, "BUSY", "the session is ending");
    this.#node.output.answer(client, { type: "keptAlive", xid });
    if (live.attachedTo !== client) this.#attach(live, client);
    return undefined;
  }

  /** Whoever comes over a new connection is told what is outstanding, also for a session that is new. */
  #attach(live: LiveSession, client: number): void {
    live.attachedTo = client;
    const { output, state } = this.#node;
    const outstanding = state.machine.outstanding(live.session.id);
    if (outstanding.length > 0) output.path("noticesSentAgain");
    for (const body of outstanding) output.answer(client, { type: "notice", session: live.session.opened, body });
  }

  #replyAgain(client: number, message: Request, session: Session): void {
    const body = session.replyTo(message.number);
    if (body === undefined)
      return this.#refuse(
        client,
        message,
        "INVALID",
        "the reply to this request was already acknowledged and is no longer retained",
      );
    this.#node.output.path("repliedAgain");
    const { number } = message;
    this.#node.output.answer(client, { type: "reply", session: message.session, number, body });
    return undefined;
  }

  /** Opened in a view that this primary, deposed without knowing it, cannot know of. */
  #isFromLater(session: Viewstamp): boolean {
    return session.vid > this.#leadership.view.vid || session.seqno > this.#node.state.appliedSeqno;
  }

  get #fullText(): string {
    const { maxPendingEntries, maxPendingBytes } = this.#node.options;
    return `too many requests are waiting to commit (maxPendingEntries is ${maxPendingEntries}, maxPendingBytes is ${maxPendingBytes})`;
  }

  #isFull(bytes: number): boolean {
    const { log, state, options } = this.#node;
    return (
      log.end - state.appliedSeqno >= options.maxPendingEntries || this.#pendingBytes + bytes > options.maxPendingBytes
    );
  }

  #stamp(
    kind: EntryKind,
    session: Viewstamp,
    request: Pick<Request, "number" | "acknowledgedThrough"> | undefined,
    body: Uint8Array,
    now: number,
  ): Entry {
    const entry = makeEntry({
      kind,
      vid: this.#leadership.view.vid,
      seqno: this.#node.log.end + 1,
      time: this.#node.time.at(now),
      session,
      number: request?.number ?? 0,
      acknowledgedThrough: request?.acknowledgedThrough ?? 0,
      body,
    });
    this.#pendingBytes += entry.bytes.length;
    this.#leadership.append(entry, now);
    return entry;
  }

  #stampEnd(live: LiveSession, how: Uint8Array, now: number): Entry {
    live.ending = true;
    return this.#stamp("end", live.session.opened, undefined, how, now);
  }

  #stampTick(now: number): void {
    const { state, time } = this.#node;
    const deadline = state.machine.nextDeadline();
    if (deadline === undefined || this.#tickStamped > state.appliedSeqno) return;
    const present = time.at(now);
    if (deadline <= present || present - state.time >= TIME_KEPT_EVERY_MS)
      this.#tickStamped = this.#stamp("tick", ORIGIN, undefined, EMPTY, now).seqno;
  }

  #stampUpgrade(now: number): void {
    const to = this.#leadership.upgrade.due;
    if (to === undefined) return;
    const { log } = this.#node;
    this.#stamp("upgrade", ORIGIN, undefined, encodeUpgrade({ from: this.#node.versions.after(log.end), to }), now);
  }

  /** Subscribers are refused too, so that none waits at a primary that may have been replaced. */
  #cancelReads(): void {
    this.#refuseAll(this.#confirmation.cancel());
    this.#refuseAll(this.#subscriptions.cancel());
  }

  #refuseAll(waiting: readonly (Asker & { readonly subscriber?: Subscriber })[]): void {
    for (const { client, xid, subscriber } of waiting) {
      if (subscriber !== undefined && !this.#subscriptions.remove(subscriber)) continue;
      this.#decline(client, xid, "BUSY", "the primary is not accepting requests at the moment");
    }
  }

  /** Requests stamped and not committed are answered too: their outcome is not known yet. */
  #refuseStamped(): void {
    const { log, state } = this.#node;
    const first = Math.max(state.appliedSeqno, this.#leadership.start);
    for (let seqno = first + 1; seqno <= log.end; seqno++) {
      const entry = log.entry(seqno);
      const client = this.#live.get(entry.session.seqno)?.client;
      if (client !== undefined && entry.number > 0) this.#refuse(client, entry, "BUSY", "not committed yet", true);
    }
    for (const { client, xid } of this.#askers.values()) this.#decline(client, xid, "BUSY", "not committed yet", true);
    this.#askers.clear();
  }

  #refuse(
    client: number,
    { session, number }: Pick<Request, "session" | "number">,
    code: RefusalCode,
    text: string,
    outcomeUnknown = false,
  ): undefined {
    this.#node.output.answer(client, { type: "requestRefused", session, number, code, outcomeUnknown, text });
  }

  #decline(client: number, xid: number, code: RefusalCode, text: string, outcomeUnknown = false): undefined {
    this.#node.output.answer(client, { type: "declined", xid, code, outcomeUnknown, text });
  }
}
