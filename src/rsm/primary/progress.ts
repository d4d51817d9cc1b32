/**
 * How far one member or learner is, as its primary knows.
 * @module
 */

import type { MachineAbility, MachineVersion } from "../../protocol/machine.ts";
import type { Identity, Viewstamp } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";

/** The wait between two questions doubles this often at most. */
const MAX_DOUBLINGS = 6;

interface Sent {
  readonly seqno: number;
  readonly bytes: number;
  readonly at: number;
  /** With this, so many bytes were under way. */
  readonly through: number;
}

/** A snapshot on its way to a learner. */
export interface Transfer {
  readonly at: Viewstamp;
  /** Chunks before this one have been asked for from storage. */
  requested: number;
  /** The learner has the chunks before this one. */
  wanted: number;
  /** When it last asked for more, or was sent again what it had asked for. */
  progressAt: number;
  /** When it last said that it still waits for chunks. That is no progress: they may be lost. */
  locatedAt?: number;
  /** The connection over which it was asked for is gone. */
  broken: boolean;
  /** The learner had the chunks before this one, now or before its connection broke. */
  furthest: number;
  /** The chunks before this one are counted in `loadedBytes`. */
  counted: number;
}

export class Progress {
  readonly who: Identity;
  readonly isLearner: boolean;
  /** The address a learner advertises. */
  url = "";
  /** What its program can run, said on this connection. */
  able: readonly MachineAbility[] | undefined;
  /** What it has promised to run, over this connection: another process may have to try first whether it can. */
  readied: readonly MachineVersion[] | undefined;
  /** Whether its last `results` said that it has diverged; `undefined` before the first. */
  differs: boolean | undefined;
  /** It was sent `results` over this connection. */
  hasResults = false;
  /** The end of the common part of both logs is known: entries flow. */
  located = false;
  /** How often it has been asked where it is since it last said so. */
  #asked = 0;
  /** Answers to earlier questions that may still come: they are older than what was sent since. */
  #stale = 0;
  /** It has said where it is, at least once in this view. */
  #hasAnswered = false;
  /** Not to be asked again before this moment. */
  askAgainAt: number = Number.NEGATIVE_INFINITY;
  /** Since when it has been sent entries, over this connection. */
  followsSince: number | undefined;
  /** The next place to send. */
  next = 0;
  /** It has said where it is, and has not been sent anything since: one invoke is due, even an empty one. */
  owed = false;
  /** It holds the log through this place durably, compared equal with this primary's; -1 until it has said so. */
  acked = -1;
  /** How many acknowledgements over this connection have moved `acked`. */
  acknowledgements = 0;
  commitSent = 0;
  heartbeatAt: number = Number.NEGATIVE_INFINITY;
  /** Since when it owes an answer without making progress, over this connection. */
  waitingSince: number | undefined;
  /** The same over connections that are gone: it may be what they carry that they die of. */
  owesSince: number | undefined;
  relocatedAt: number = Number.NEGATIVE_INFINITY;
  /** Since when there is no connection to it. */
  unlinkedSince: number | undefined;
  transfer: Transfer | undefined;
  /** What it was sent of the newest snapshot that it was offered, each chunk counted once. */
  loadedBytes = 0;
  /** When it last came nearer to the log's end than ever before: by a chunk or by entries. */
  gotOnAt: number = Number.NEGATIVE_INFINITY;
  #sent: Sent[] = [];
  #inFlightBytes = 0;
  #msPerByte = Number.POSITIVE_INFINITY;

  constructor(who: Identity, isLearner: boolean) {
    this.who = who;
    this.isLearner = isLearner;
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes;
  }

  /** How long the first of what is under way has been so. */
  lagMs(now: number): number {
    const [first] = this.#sent;
    return first === undefined ? 0 : now - first.at;
  }

  /** How long it will take for what is under way, as far as that can be told from what it was sent last. */
  get drainMs(): number {
    return this.#inFlightBytes === 0 ? 0 : this.#inFlightBytes * this.#msPerByte;
  }

  /** Whether there is more of the log than it has been sent. */
  isBehind(end: number): boolean {
    return !this.located || this.next <= end;
  }

  /** Whether it makes what it is sent durable: nothing is due, or it made progress within `ms`. */
  isMoving(now: number, ms: number): boolean {
    return this.acked >= 0 && (this.waitingSince === undefined || now - this.waitingSince < ms);
  }

  /** It is asked where it is. Over a slow connection the answer takes long: then to ask often would be to send much twice. */
  asked(now: number, heartbeatMs: number): void {
    this.askAgainAt = now + backoffMs(heartbeatMs, this.#asked, { maxDoublings: MAX_DOUBLINGS });
    this.#asked++;
  }

  /** It says where it is; `false` if that is known better by now. */
  answered(now: number): boolean {
    // What it owes since the view began was on its way to it for a whole round: once, lest one that only answers be kept.
    if (!this.#hasAnswered && this.waitingSince !== undefined) this.waitingSince = now;
    this.#hasAnswered = true;
    if (this.located && this.#stale > 0) {
      this.#stale--;
      return false;
    }
    this.#stale = Math.max(0, this.#asked - 1);
    this.#asked = 0;
    this.askAgainAt = Number.NEGATIVE_INFINITY;
    return true;
  }

  /** The connection is gone, or it said that it lacks `previous`: ask again where it is. */
  lose(): void {
    this.located = false;
    this.followsSince = undefined;
    this.able = undefined;
    this.readied = undefined;
    this.hasResults = false;
    this.acknowledgements = 0;
    this.owesSince ??= this.waitingSince;
    this.waitingSince = undefined;
    if (this.transfer !== undefined) this.transfer.broken = true;
    this.#asked = 0;
    this.#stale = 0;
    this.askAgainAt = Number.NEGATIVE_INFINITY;
    this.#forgetSent();
  }

  /** Nothing moves though the connection stands: ask again where it is, still counting how long it has owed an answer. */
  relocate(now: number): void {
    this.located = false;
    this.relocatedAt = now;
    this.#forgetSent();
  }

  /** What it has of the newest snapshot is worth nothing: only a later one helps it. */
  needsNewer(): void {
    this.located = false;
    this.transfer = undefined;
  }

  locate(next: number): void {
    this.located = true;
    this.next = next;
    this.owed = true;
    this.transfer = undefined;
    this.#forgetSent();
  }

  /** A chunk leaves for it, perhaps not for the first time. */
  loads(transfer: Transfer, index: number, bytes: number): void {
    if (index !== transfer.counted) return;
    transfer.counted++;
    this.loadedBytes += bytes;
  }

  sent(seqno: number, bytes: number, now: number): void {
    this.next = seqno + 1;
    this.owed = false;
    this.followsSince ??= now;
    this.#inFlightBytes += bytes;
    this.#sent.push({ seqno, bytes, at: now, through: this.#inFlightBytes });
    this.waitingSince ??= now;
  }

  /** Whether it moved forward. */
  acknowledge(seqno: number, now: number): boolean {
    const moved = seqno > this.acked;
    if (moved) {
      this.acked = seqno;
      this.acknowledgements++;
      this.gotOnAt = now;
    }
    let done = 0;
    for (const batch of this.#sent) {
      if (batch.seqno > seqno) break;
      this.#inFlightBytes -= batch.bytes;
      if (batch.through > 0) this.#msPerByte = (now - batch.at) / batch.through;
      done++;
    }
    this.#sent.splice(0, done);
    const isDone = this.located && this.#sent.length === 0;
    if (isDone) this.waitingSince = undefined;
    else if (moved) this.waitingSince = now;
    if (isDone || moved) this.owesSince = undefined;
    return moved;
  }

  #forgetSent(): void {
    this.#sent = [];
    this.#inFlightBytes = 0;
  }
}
