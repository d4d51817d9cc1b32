/**
 * A model of the locks, built only from committed requests, replies and notifications. It shares no code with the lock
 * machine.
 * @module
 */

import { type Call, decodeCall, decodeNotice, decodeReply } from "../../../../src/kernel/protocol/calls.ts";
import { decodeValue } from "../../../../src/kernel/protocol/codec/values.ts";
import type { Entry } from "../../../../src/kernel/protocol/entry.ts";
import type { MachineVersion } from "../../../../src/kernel/protocol/machine.ts";
import { hasFeature } from "../../../../src/kernel/protocol/machine-versions.ts";
import { sessionIdOf } from "../../../../src/kernel/protocol/session.ts";
import type { AppliedEntry } from "../../../../src/kernel/rsm/state/state.ts";
import type { CommitInput } from "../../../../src/services/commit/calls.ts";
import { isCommit } from "../../../../src/services/commit/executor.ts";
import type { EndGrantsReply, GrantsToEnd } from "../../../../src/services/locks/machine/messages.ts";
import { fairPosition, isStuck, locksOf } from "./lock-queue.ts";
import type {
  Answer,
  Block,
  GrantEvent,
  Group,
  GroupAnswer,
  GroupInput,
  LockInput,
  LockNotice,
  LockRequest,
  LockStep,
  ModelGrant,
  ModelLock,
  Outstanding,
} from "./lock-types.ts";

export type {
  Block,
  GrantEvent,
  Group,
  LockRequest,
  LockStep,
  Mode,
  ModelGrant,
  ModelLock,
  Outstanding,
} from "./lock-types.ts";

/** A steal waits at most this long for clients that cache the lock to answer. */
const STEAL_WAITS_MS = 1000;

export class LockModel {
  /** The most that results of `singleFlight` have aged by the date, which a wrong one can make too much. */
  outageMs = 0;
  readonly sessions: Set<string> = new Set();
  readonly ended: Set<string> = new Set();
  /** Counts of lock events, for the coverage report. */
  readonly counts: Map<string, number> = new Map();
  readonly #locks: Map<string, ModelLock> = new Map();
  #time = 0;
  #last: { readonly entry: Entry; readonly step: LockStep | undefined } | undefined;
  #grants: GrantEvent[] = [];
  #refills: (Block & { name: string; before: bigint | undefined })[] = [];
  #fault: string | undefined;
  #touched: Set<ModelLock> = new Set();
  /** The versions that execute the current entry. */
  versions: () => readonly MachineVersion[] = () => [];

  get locks(): IterableIterator<ModelLock> {
    return this.#locks.values();
  }

  /** `undefined` if the lock was never requested. */
  named(name: string): ModelLock | undefined {
    return this.#locks.get(name);
  }

  count(kind: string): void {
    this.counts.set(`lock ${kind}`, (this.counts.get(`lock ${kind}`) ?? 0) + 1);
  }

  /** The notifications about cached and stolen locks that must be repeated until the session acts on them. */
  *outstanding(session: string): Generator<Outstanding> {
    for (const { name, holders, queue, inquiring, declined, preempted } of this.#locks.values()) {
      const answer = queue.some((one) => one.probes || one.stealsSince !== undefined || inquiring.includes(one));
      for (const { xid, isKept, ...holder } of holders)
        if (holder.session === session && isKept && queue.length > 0) yield { type: "revoke", name, xid, answer };
      for (const { xid, ...one } of preempted)
        if (one.session === session) yield { type: "stolen", name, xid, answer: false };
      for (const { xid, ...one } of declined)
        if (one.session === session) yield { type: "declined", name, xid, answer: false };
    }
  }

  /**
   * What the entry did, or `undefined` if it does not concern locks. Several rules ask, so only the first call applies
   * it.
   */
  stepOf(entry: Entry, result: AppliedEntry): LockStep | undefined {
    if (this.#last?.entry !== entry) this.#last = { entry, step: this.#apply(entry, result) };
    return this.#last.step;
  }

  #apply(entry: Entry, result: AppliedEntry): LockStep | undefined {
    this.#grants = [];
    this.#refills = [];
    this.#fault = undefined;
    this.#touched = new Set();
    this.#time = Math.max(this.#time, entry.time);
    switch (entry.kind) {
      case "open":
        this.sessions.add(sessionIdOf(entry));
        return undefined;
      case "end":
        return this.#end(sessionIdOf(entry.session), entry.body.length > 0, result);
      case "command":
        return result.duplicate || result.reply === undefined ? undefined : this.#command(entry, result.reply, result);
      case "tick":
        return this.#isForDeadlines(entry) ? this.#tick(result) : this.#finish(result, undefined);
      case "skip":
      case "upgrade":
        return undefined;
    }
  }

  /**
   * Other ticks free quota or correct a clock, and leave what is due to the next
   * (docs/internals/resources.md#slow-handlers).
   */
  #isForDeadlines({ body }: Entry): boolean {
    if (body.length === 0) return true;
    const value = decodeValue(body);
    return typeof value === "number" ? !hasFeature(this.versions(), "tickBackoff") : "except" in Object(value);
  }

  #tick(result: AppliedEntry): LockStep {
    for (const lock of this.#locks.values()) {
      if (lock.delayedUntil === undefined || lock.delayedUntil > this.#time) continue;
      lock.delayedUntil = undefined;
      this.count("delay over");
      this.#touched.add(lock);
    }
    return { ...this.#finish(result, undefined), stuck: this.#stuckSteal() };
  }

  #stuckSteal(): string | undefined {
    for (const { name, queue } of this.#locks.values()) {
      const late = queue.find(({ stealsSince = this.#time }) => this.#time - stealsSince >= STEAL_WAITS_MS);
      if (late !== undefined) return `${late.session}/${late.xid} waits for ever to steal ${name}`;
    }
    return undefined;
  }

  #end(session: string, isLost: boolean, result: AppliedEntry): LockStep {
    this.sessions.delete(session);
    this.ended.add(session);
    for (const lock of this.#locks.values()) {
      const held = lock.holders.find((one) => one.session === session && one.mode === "exclusive");
      if (isLost && held !== undefined && held.delayMs > 0) lock.delayedUntil = this.#time + held.delayMs;
    }
    for (const lock of this.#locks.values()) this.#drop(lock, (one) => one.session === session);
    return this.#finish(result, session);
  }

  #command(entry: Entry, bytes: Uint8Array, result: AppliedEntry): LockStep | undefined {
    const call = callOf(entry.body);
    const reply = decodeReply(bytes);
    if (isCommit(call))
      return this.#commit(call.input as CommitInput, reply.type === "ok" && Object(reply.value).done, result);
    if (call?.machine !== "locks" || reply.type !== "ok") return undefined;
    if (["survey", "once"].includes(call.name) || call.name.endsWith("Flight")) return this.#finish(result, undefined);
    const session = sessionIdOf(entry.session);
    if (call.name === "acquireAll") {
      this.#acquireAll(session, call.input as GroupInput, reply.value as GroupAnswer);
      return this.#finish(result, undefined);
    }
    if (call.name === "endGrants") {
      this.#endGrants(call.input as GrantsToEnd, reply.value as EndGrantsReply);
      return this.#finish(result, undefined);
    }
    const input = call.input as LockInput;
    const lock = this.#lock(input.name);
    const matches = (one: LockRequest): boolean => one.session === session && one.xid === input.xid;
    const isGrant = (one: LockRequest): boolean => matches(one) && "token" in one && one.token === input.token;
    if (call.name === "acquire") this.#acquire(lock, session, input, reply.value as Answer);
    else if (call.name === "release") this.#drop(lock, isGrant);
    else if (call.name === "settle") this.#settle(lock, session, input, reply.value === true);
    else if (call.name === "inquire") this.#inquire(lock, matches, reply.value === true);
    else if (call.name === "refill") this.#refill(lock, isGrant, reply.value as Required<Answer> | null);
    else this.#cancel(lock, matches);
    return this.#finish(result, undefined);
  }

  #commit({ holding = [] }: CommitInput, isDone: boolean, result: AppliedEntry): LockStep {
    let wereHeld = true;
    for (const { name, session, token, release } of holding) {
      const lock = this.#lock(name);
      const grant = lock.holders.find(
        (one) => one.session === session && one.blocks.some((block) => isIn(block, token)),
      );
      wereHeld &&= grant !== undefined;
      if (isDone && release) this.#drop(lock, (one) => one === grant);
    }
    return { ...this.#finish(result, undefined), wereHeld };
  }

  #acquireAll(session: string, { names, xid, ...input }: GroupInput, { status, blocks = [] }: GroupAnswer): void {
    const group = names.length > 1 ? { session, xid, names } : undefined;
    for (const [index, name] of names.entries()) {
      const block = blocks[index] ?? {};
      this.#acquire(this.#lock(name), session, { ...input, name, xid: xid + index }, { status, ...block }, group);
    }
  }

  /** Cancelling one queued request of a group cancels the whole group. */
  #cancel(lock: ModelLock, matches: (one: LockRequest) => boolean): void {
    const group = lock.queue.find(matches)?.group;
    if (group === undefined) this.#drop(lock, matches);
    else
      for (const name of group.names) this.#drop(this.#lock(name), (one) => !("token" in one) && one.group === group);
  }

  #acquire(lock: ModelLock, session: string, input: LockInput, reply: Answer, group?: Group): void {
    const { xid, mode = "exclusive", how, permits = 0, delayMs = 0 } = input;
    const stealsSince = how === "steal" ? this.#time : undefined;
    const asked: LockRequest = {
      session,
      xid,
      mode,
      probes: how === "ifAvailable",
      stealsSince,
      permits,
      delayMs,
      group,
    };
    const matches = (one: LockRequest): boolean => one.session === session && one.xid === xid;
    const standing = lock.history.findLast(matches);
    if (standing !== undefined && standing.state !== "over" && standing.token === reply.token) return;
    if (reply.status === "queued" && !lock.queue.some(matches)) {
      // A steal goes ahead of requests that must wait anyway, but never ahead of an earlier steal.
      const isFirst = stealsSince !== undefined && isStuck(this, lock);
      const position = isFirst ? lock.queue.findLastIndex(isSteal) + 1 : fairPosition(this, lock, asked);
      lock.queue.splice(position, 0, asked);
      this.#touched.add(lock);
    }
    if (reply.status !== "granted" || reply.token === undefined) return;
    const overtaken = how === "steal" ? undefined : lock.queue.find((one) => !matches(one));
    lock.queue = lock.queue.filter((one) => !matches(one));
    this.#grant(lock, asked, reply.token, reply.keep ?? 0, overtaken, false);
  }

  /** Other clients that cache the lock must have had time to answer, counted from the first queued steal. */
  #steal(lock: ModelLock, stealer: string, since: number): void {
    const unasked = lock.holders.find(({ isKept, session }) => isKept && session !== stealer);
    const first = Math.min(since, ...lock.queue.map(({ stealsSince = since }) => stealsSince));
    if (unasked !== undefined && this.#time - first < STEAL_WAITS_MS)
      this.#fault = `${lock.name} is stolen from ${unasked.session}/${unasked.xid}, which may not use it`;
    if (lock.holders.length > 0) this.count(unasked === undefined ? "stolen in use" : "stolen without an answer");
    for (const grant of lock.holders) grant.state = "stolen";
    lock.preempted.push(...lock.holders);
    lock.holders = [];
    lock.delayedUntil = undefined;
  }

  /** Exactly the named grants end, and a cached one only after its client has had time to answer. */
  #endGrants({ name, tokens, isLast }: GrantsToEnd, reply: EndGrantsReply): void {
    const lock = this.#lock(name);
    const mayWait = !isLast && lock.holders.some(({ isKept }) => isKept);
    const named = mayWait ? [] : lock.holders.filter(({ token }) => tokens.includes(token));
    const isRight = reply === "asked" ? mayWait : `${reply}` === `${named.map(({ token }) => token)}`;
    if (!isRight) this.#fault = `a steal of ${name} by the tokens ${tokens} is answered ${reply}`;
    if (named.length === 0) return;
    this.count("stolen by token");
    for (const grant of named) grant.state = "stolen";
    lock.preempted.push(...named);
    lock.holders = lock.holders.filter((one) => !named.includes(one));
    this.#touched.add(lock);
  }

  /**
   * Replaces a cached grant with its current uses. They are not new grants, because the client already had their
   * tokens.
   */
  #settle(lock: ModelLock, session: string, { xid, token, uses = [] }: LockInput, isDone: boolean): void {
    const kept = lock.holders.find((one) => one.session === session && one.xid === xid && one.token === token);
    const isAgain = uses.some(({ xid }) => lock.history.some((one) => one.session === session && one.xid === xid));
    if (isDone !== (kept?.isKept === true || isAgain))
      this.#fault = `a settlement of ${lock.name} is answered ${isDone}`;
    if (!isDone || kept === undefined) return;
    this.count("settled");
    const history = uses.map(({ xid, token, mode }): ModelGrant => {
      const blocks = [{ first: token, last: token }];
      return { ...kept, xid, mode, token, blocks, isKept: false, state: "held", told: "nothing" };
    });
    const isOwn = ({ token }: ModelGrant): boolean => kept.blocks.some((block) => isIn(block, token));
    if (!history.every(isOwn)) this.#fault = `a use of ${lock.name} has a token that its client never had`;
    kept.state = "over";
    lock.holders = lock.holders.flatMap((one) => (one === kept ? history : [one]));
    lock.history.push(...history);
    this.#touched.add(lock);
  }

  #inquire(lock: ModelLock, matches: (one: LockRequest) => boolean, isOpen: boolean): void {
    const asked = lock.queue.find(matches);
    if (!isOpen) return;
    if (asked === undefined) this.#fault = `${lock.name} is reported as free for an ifAvailable request`;
    else for (const one of locksOf(this, asked, lock)) this.#recordInquiry(one, asked);
  }

  #recordInquiry(lock: ModelLock, asked: LockRequest): void {
    const own = lock.queue.find((one) => one === asked || (asked.group !== undefined && one.group === asked.group));
    if (own === undefined || lock.inquiring.includes(own)) return;
    lock.inquiring.push(own);
    this.count("inquired");
    this.#touched.add(lock);
  }

  /** An inquiring request is notified that it waits for a use. */
  #wait(lock: ModelLock, session: string, { xid }: LockNotice): void {
    const asked = lock.inquiring.find((one) => one.session === session && one.xid === xid);
    if (asked === undefined) this.#fault = `${session}/${xid} is told that it waits for ${lock.name}, and did not ask`;
    lock.inquiring = lock.inquiring.filter((one) => one !== asked);
    this.count("said to wait");
  }

  #refill(lock: ModelLock, isGrant: (one: ModelGrant) => boolean, reply: Required<Answer> | null): void {
    const kept = lock.holders.find(isGrant);
    if ((reply !== null) !== (kept?.isKept === true)) this.#fault = `a refill of ${lock.name} is answered ${reply}`;
    if (reply === null || kept === undefined) return;
    this.count("refilled");
    const block = blockOf(reply.token, reply.keep);
    this.#refills.push({ ...block, name: lock.name, before: lock.issuedThrough });
    kept.blocks.push(block);
    lock.issuedThrough = block.last;
  }

  #drop(lock: ModelLock, isGone: (one: LockRequest | ModelGrant) => boolean): void {
    let count = 0;
    for (const grant of lock.history) {
      if (grant.state === "over" || !isGone(grant)) continue;
      grant.state = "over";
      count++;
    }
    lock.holders = lock.holders.filter(({ state }) => state === "held");
    const queue = lock.queue.filter((one) => !isGone(one));
    if (count + lock.queue.length - queue.length > 0) this.#touched.add(lock);
    lock.queue = queue;
    lock.declined = lock.declined.filter((one) => !isGone(one));
    lock.preempted = lock.preempted.filter((one) => !isGone(one));
  }

  /** Applies the step's notifications, through which queued requests learn their outcome. */
  #finish(result: AppliedEntry, ended: string | undefined): LockStep {
    for (const { session, body } of result.notices) {
      const notice = decodeNotice(body);
      const received = notice.value as LockNotice;
      if (notice.machine !== "locks" || received.type === "flight") continue;
      const lock = this.#lock(received.name);
      if (received.type === "revoke") this.#revoke(lock, session, received);
      if (received.type === "declined") this.#decline(lock, session, received);
      if (received.type === "waiting") this.#wait(lock, session, received);
      if (received.type !== "granted") continue;
      const asked = lock.queue.find((one) => one.session === session && one.xid === received.xid);
      const first = lock.queue[0];
      lock.queue = lock.queue.filter((one) => one !== asked);
      const mode = asked?.mode ?? "exclusive";
      const { permits = 0, delayMs = 0, group, probes = false, stealsSince } = asked ?? {};
      // A steal may overtake the queue.
      const overtaken = first === asked || stealsSince !== undefined ? undefined : first;
      const one: LockRequest = { session, xid: received.xid, mode, probes, stealsSince, permits, delayMs, group };
      this.#grant(lock, one, received.token, received.keep ?? 0, overtaken, asked === undefined);
    }
    for (const lock of this.#touched) lock.inquiring = lock.inquiring.filter((one) => lock.queue.includes(one));
    this.#fault ??= this.#faultOfGroups();
    const [refills, fault] = [this.#refills, this.#fault];
    return { grants: this.#grants, refills, fault, stuck: undefined, touched: this.#touched, ended };
  }

  /** All locks of a group must be granted in one step. */
  #faultOfGroups(): string | undefined {
    for (const { grant } of this.#grants) {
      const { group } = grant;
      if (group === undefined) continue;
      const count = this.#grants.filter((other) => other.grant.group === group).length;
      if (count < group.names.length) return `a group of ${group.names.length} locks is granted ${count} of them`;
      this.count("granted in a group");
    }
    return undefined;
  }

  #revoke(lock: ModelLock, session: string, { xid, token, answer }: LockNotice): void {
    const grant = lock.holders.find((one) => one.session === session && one.xid === xid && one.token === token);
    this.count(answer === true ? "asked for its use" : "revoked");
    if (grant !== undefined && grant.told !== "answer") grant.told = answer === true ? "answer" : "revoke";
  }

  #decline(lock: ModelLock, session: string, { xid }: LockNotice): void {
    const matches = (one: LockRequest): boolean => one.session === session && one.xid === xid;
    if (!lock.queue.some((one) => matches(one) && one.probes))
      this.#fault = `${session}/${xid} is told that ${lock.name} is not available, and did not ask that`;
    this.count("declined after an answer");
    lock.declined.push(...lock.queue.filter(matches));
    lock.queue = lock.queue.filter((one) => !matches(one));
    this.#touched.add(lock);
  }

  #grant(
    lock: ModelLock,
    asked: LockRequest,
    token: bigint,
    keep: number,
    overtaken: LockRequest | undefined,
    isUnasked: boolean,
  ): void {
    if (keep > 0) this.count("kept");
    if (asked.stealsSince !== undefined) this.#steal(lock, asked.session, asked.stealsSince);
    const block = blockOf(token, keep);
    const grant: ModelGrant = { ...asked, token, blocks: [block], isKept: keep > 0, state: "held", told: "nothing" };
    const before = lock.issuedThrough;
    const tooEarlyMs = Math.max(0, (lock.delayedUntil ?? 0) - this.#time);
    if (asked.permits > 0) this.count("permit");
    this.#grants.push({ lock, grant, beside: lock.holders, overtaken, before, isUnasked, tooEarlyMs });
    if (before === undefined || block.last > before) lock.issuedThrough = block.last;
    lock.holders = [...lock.holders, grant];
    lock.history.push(grant);
    this.#touched.add(lock);
  }

  #lock(name: string): ModelLock {
    let lock = this.#locks.get(name);
    if (lock === undefined)
      this.#locks.set(
        name,
        (lock = {
          ...{ name, holders: [], queue: [], inquiring: [], declined: [], preempted: [], history: [] },
          ...{ issuedThrough: undefined, delayedUntil: undefined },
        }),
      );
    return lock;
  }
}

/** Whether the token belongs to a grant that has not ended. */
export function isHeldUnder(lock: ModelLock, token: bigint): boolean {
  return lock.history.some(({ state, blocks }) => state !== "over" && blocks.some((block) => isIn(block, token)));
}

/** Whether the token belongs to a current or past grant of this session. */
export function wasHeldUnder(lock: ModelLock | undefined, token: bigint, session: string): boolean {
  const matches = (one: ModelGrant): boolean =>
    one.session === session && one.blocks.some((block) => isIn(block, token));
  return lock?.history.some(matches) === true;
}

function isSteal({ stealsSince }: LockRequest): boolean {
  return stealsSince !== undefined;
}

function blockOf(token: bigint, keep: number): Block {
  return { first: token, last: token + BigInt(Math.max(1, keep)) - 1n };
}

function isIn({ first, last }: Block, token: bigint): boolean {
  return first <= token && token <= last;
}

function callOf(body: Uint8Array): Call | undefined {
  try {
    return decodeCall(body);
  } catch {
    return undefined;
  }
}
