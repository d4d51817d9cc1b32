/**
 * What one log entry does to leases and idempotency keys (docs/internals/messages.md#the-http-gateway).
 *
 * A lease for a lock first waits. Once it is granted, the node that serves the HTTP request gets a notice, and collects
 * the grant by repeating `acquire`. The caller may trust the lease for `ttlMs` from sending its request, because the
 * entry is appended later, and replicated time never runs faster than the primaries' clocks.
 * @module
 */

import { type Executor, tryDecodeCall } from "../../kernel/machine/contracts/interceptor.ts";
import { decodeNotice, decodeReply, encodeNotice, encodeReply } from "../../kernel/protocol/calls.ts";
import type { Applied, EntryContext, Exception, Notice, Tick } from "../../kernel/protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import { type SessionId, sessionIdOf } from "../../kernel/protocol/session.ts";
import { type AcquireReply, LOCK_MACHINE, type LockNotice } from "../locks/machine/messages.ts";
import {
  type AnswerAck,
  acquireCall,
  type GatewayCommand,
  type GatewayRefusal,
  type LeaseReply,
  type LeaseRequest,
  type Origin,
} from "./calls.ts";
import { answerId, type GatewayState, type Lease, type Waiter } from "./state.ts";

/** Attempts under one key that may wait at once. A further one displaces the oldest. */
const MAX_WAITERS = 16;
const MAX_EXPIRIES_PER_TICK = 1024;
/** Answers expire in batches, so that they cost at most one tick a second. */
const EXPIRY_STEP_MS = 1000;

const ACKNOWLEDGED = refused("~Acknowledged");

export class GatewayStep {
  /** The notices for real sessions, as opposed to those of leases. */
  readonly notices: Notice[] = [];
  readonly #state: GatewayState;
  readonly #machines: Executor;
  readonly #context: EntryContext;
  #thrown: Exception | undefined;

  constructor(state: GatewayState, machines: Executor, context: EntryContext) {
    this.#state = state;
    this.#machines = machines;
    this.#context = context;
  }

  /** The clock of leases and answers. */
  get #now(): number {
    return this.#context.now - this.#state.pausedMs;
  }

  /** `node` is the session of the node that sent the command. */
  execute(command: GatewayCommand, node: SessionId): Applied {
    for (const ack of command.key?.acks ?? []) this.#acknowledge(command.subject, ack);
    const reply = command.type === "leave" ? this.#leave(command) : (this.#known(command) ?? this.#run(command, node));
    return { reply, notices: this.notices, ...(this.#thrown && { thrown: this.#thrown }) };
  }

  /** Acts on the notices that are addressed to leases, and passes the others on. */
  route(notices: readonly Notice[]): void {
    for (const notice of notices) {
      const lease = this.#state.leaseOf(notice.session);
      if (lease === undefined) this.notices.push(notice);
      else this.#noticed(lease, notice);
    }
  }

  /** Removes the waiters of a node whose session has ended. */
  nodeGone(node: SessionId): void {
    for (const id of this.#state.awaitedBy(node)) this.#dropWaiters(id, ({ session }) => session === node);
  }

  tick(tick: Tick): void {
    if (tick.kind === "pause") this.#state.pausedMs += tick.pausedMs;
    for (let count = 0; count < MAX_EXPIRIES_PER_TICK; count++) {
      const [time, kind, id] = this.#state.next ?? [];
      if (time === undefined || id === undefined || time > this.#now) return;
      if (kind === "answer") this.#state.deleteAnswer(id);
      else this.#lose(id, true);
    }
  }

  /**
   * Drops a reply that its caller has received. If the key must stay, a late attempt under that key is refused and does
   * not run.
   */
  #acknowledge(subject: string, ack: AnswerAck): void {
    const answer = this.#state.answers.get(answerId({ subject, key: ack }));
    if (answer?.reply === undefined) return;
    if (ack.isOnlyAttempt) this.#state.deleteAnswer(answer.id);
    else this.#state.putAnswer({ ...answer, reply: ACKNOWLEDGED });
  }

  /** The reply, if the idempotency key already decides it. */
  #known(origin: Origin): Uint8Array | undefined {
    if (origin.key === undefined) return undefined;
    const answer = this.#state.answers.get(answerId(origin));
    if (answer === undefined)
      return this.#state.hasCapacityFor(origin.subject, origin.key.budgetBytes) ? undefined : refused("~TooManyKeys");
    return answer.fingerprint === origin.key.fingerprint ? answer.reply : refused("~KeyReused");
  }

  #run(command: Exclude<GatewayCommand, { readonly type: "leave" }>, node: SessionId): Uint8Array {
    if (command.type === "acquire") return this.#acquire(command, node);
    if (command.type === "create") return this.#create(command);
    if (command.type === "call" && command.lease === undefined) return this.#call(command, command.body, undefined);
    if (command.type === "commit") return this.#commit(command);
    const lease = this.#held(command.lease!);
    if (lease === undefined) return refused("~NoLease");
    if (!mayUse(command, lease)) return refused("~OtherSubject");
    if (command.type === "call") return this.#call(command, command.body, lease);
    if (command.type === "release") {
      this.#end(lease.id, false);
      return this.#stored(command, ok(true));
    }
    this.#state.putLease({ ...lease, expiresAt: this.#now + lease.ttlMs });
    return ok({ token: lease.token, ttlMs: lease.ttlMs });
  }

  /** A lease may have expired although the tick that ends it has not run yet. */
  #held(id: string): Lease | undefined {
    const lease = this.#state.leases.get(id);
    return lease?.waiters.length === 0 && (lease.expiresAt ?? 0) > this.#now ? lease : undefined;
  }

  /** A steal ends a lease in the same entry, so a lease that lasts still holds its lock. */
  #commit(command: Extract<GatewayCommand, { readonly type: "commit" }>): Uint8Array {
    for (const id of command.holding) {
      const lease = this.#held(id);
      if (lease === undefined) return refused("~LeaseNotHeld");
      if (!mayUse(command, lease)) return refused("~OtherSubject");
    }
    const reply = this.#call(command, command.body, undefined);
    if (command.release && isDone(reply)) for (const id of command.holding) this.#end(id, false);
    return reply;
  }

  /** Without a lease the command runs in a session named after this entry, so callers share no session. */
  #call(origin: Origin, body: Uint8Array, lease: Lease | undefined): Uint8Array {
    const session = lease?.session ?? sessionIdOf(this.#context.viewstamp);
    const { reply, notices, thrown } = this.#machines.apply(tryDecodeCall(body), session, this.#context);
    this.#thrown = thrown;
    this.route(notices);
    if (lease === undefined) this.route(this.#machines.endSession(session, false, this.#context));
    return origin.key !== undefined && hasRun(reply) ? this.#stored(origin, reply) : reply;
  }

  #create(request: Extract<GatewayCommand, { readonly type: "create" }>): Uint8Array {
    const { ticket: id, subject, ttlMs, maxLeases } = request;
    if (!this.#state.leases.has(id)) {
      if (this.#state.leases.size >= maxLeases) return refused("~TooManyLeases");
      const session = sessionIdOf(this.#context.viewstamp);
      this.#state.putLease({ id, session, subject, ttlMs, waits: false, waiters: [], expiresAt: this.#now + ttlMs });
    }
    return this.#stored(request, ok({ lease: id }));
  }

  #acquire(request: LeaseRequest, node: SessionId): Uint8Array {
    const id = this.#leaseIdOf(request);
    const earlier = this.#state.leases.get(id);
    if (earlier?.hasFailed === true) {
      this.#end(id, false);
      if (request.how !== "wait") return this.#stored(request, ok("unavailable"));
    }
    const failure = this.#state.leases.has(id) ? undefined : this.#enqueue(id, request);
    if (failure !== undefined) return failure;
    const lease = this.#state.leases.get(id);
    if (lease?.token !== undefined) return this.#collect(lease, lease.token, request);
    if (lease === undefined || request.isLast || (lease.waits && request.how === "ifAvailable")) {
      this.#end(id, false);
      return this.#stored(request, ok("unavailable"));
    }
    const others = lease.waiters.filter(({ ticket }) => ticket !== request.ticket).slice(1 - MAX_WAITERS);
    const { key, subject, ticket } = request;
    const answer = key && answerId(request);
    this.#state.putLease({ ...lease, waiters: [...others, { session: node, ticket }], answer });
    if (key !== undefined)
      this.#state.putAnswer({ id: answerId(request), subject, fingerprint: key.fingerprint, lease: id });
    return ok("waiting");
  }

  /**
   * Asks the lock machine, and creates the lease unless the lock is unavailable. Returns the reply if the call failed.
   */
  #enqueue(id: string, request: LeaseRequest): Uint8Array | undefined {
    const { subject, how, ttlMs, maxLeases } = request;
    if (this.#state.leases.size >= maxLeases) return refused("~TooManyLeases");
    const session = sessionIdOf(this.#context.viewstamp);
    const { reply, notices } = this.#machines.apply(acquireCall(request), session, this.#context);
    const outcome = decodeReply(reply);
    const acquired = outcome.type === "ok" ? (outcome.value as AcquireReply | undefined) : undefined;
    if (acquired?.status === "granted" || acquired?.status === "queued") {
      const token = acquired.status === "granted" ? acquired.token : undefined;
      this.#state.putLease({ id, session, subject, ttlMs, waits: how === "wait", token, waiters: [] });
    }
    this.route(notices);
    return outcome.type === "ok" ? undefined : reply;
  }

  /** The TTL restarts when the caller collects the grant, so a long wait does not shorten the lease. */
  #collect(lease: Lease, token: bigint, origin: Origin): Uint8Array {
    const expiresAt = this.#now + lease.ttlMs;
    this.#state.putLease({ ...lease, waiters: [], answer: undefined, expiresAt });
    return this.#stored(origin, ok({ lease: lease.id, token } satisfies LeaseReply));
  }

  /** A grant that is stored under a key stays, because a retry may still collect it. */
  #leave(request: Origin & { readonly ticket: string }): Uint8Array {
    const id = this.#leaseIdOf(request);
    const isHeld = this.#state.leases.get(id)?.waiters.length === 0;
    if (!isHeld) this.#dropWaiters(id, ({ ticket }) => ticket === request.ticket);
    else if (request.key === undefined) this.#end(id, false);
    return ok(undefined);
  }

  #leaseIdOf(request: Origin & { readonly ticket: string }): string {
    return (request.key && this.#state.answers.get(answerId(request))?.lease) ?? request.ticket;
  }

  #dropWaiters(id: string, isGone: (waiter: Waiter) => boolean): void {
    const lease = this.#state.leases.get(id);
    if (lease === undefined) return;
    const waiters = lease.waiters.filter((waiter) => !isGone(waiter));
    this.#state.putLease({ ...lease, waiters });
    if (waiters.length === 0) this.#end(id, false);
  }

  #noticed(lease: Lease, { body }: Notice): void {
    const { machine, value } = decodeNotice(body);
    const notice = machine === LOCK_MACHINE.name ? (value as LockNotice | undefined) : undefined;
    if (notice?.type === "stolen" || notice?.type === "declined") this.#lose(lease.id, false);
    if (notice?.type !== "granted" || lease.hasFailed === true) return;
    // The waiter's node may be paused or dead, and must not block the lock for longer than the TTL.
    this.#state.putLease({ ...lease, token: notice.token, expiresAt: this.#now + lease.ttlMs });
    this.#wake(lease);
  }

  /** Ends a lease that its caller did not release: it expired, was stolen or was declined. */
  #lose(id: string, isLost: boolean): void {
    const lease = this.#state.leases.get(id);
    if (lease === undefined || lease.hasFailed === true) return;
    if (lease.waiters.length === 0) return this.#end(id, isLost);
    this.#state.putLease({ ...lease, hasFailed: true, token: undefined, expiresAt: undefined });
    this.#wake(lease);
    this.route(this.#machines.endSession(lease.session, isLost, this.#context));
  }

  #end(id: string, isLost: boolean): void {
    const lease = this.#state.leases.get(id);
    if (lease === undefined) return;
    this.#state.deleteLease(id);
    if (lease.answer !== undefined) this.#state.deleteAnswer(lease.answer);
    this.#wake(lease);
    if (lease.hasFailed !== true) this.route(this.#machines.endSession(lease.session, isLost, this.#context));
  }

  #wake({ waiters }: Lease): void {
    for (const { session, ticket } of waiters)
      this.notices.push({ session, body: encodeNotice(SYSTEM_MACHINE, ticket) });
  }

  #stored(origin: Origin, reply: Uint8Array): Uint8Array {
    const { subject, key } = origin;
    if (key === undefined) return reply;
    const expiresAt = Math.ceil((this.#now + key.ttlMs) / EXPIRY_STEP_MS) * EXPIRY_STEP_MS;
    // A copy, because the reply may be a view of a pooled buffer.
    const answer = { id: answerId(origin), subject, fingerprint: key.fingerprint, reply: reply.slice(), expiresAt };
    this.#state.putAnswer(answer);
    return reply;
  }
}

function mayUse({ subject }: Origin, lease: Lease): boolean {
  return lease.subject === subject || lease.subject === "" || subject === "";
}

function isDone(reply: Uint8Array): boolean {
  const outcome = decodeReply(reply);
  return outcome.type === "ok" && Object(outcome.value).done === true;
}

/** Whether the command's handler was called. If not, the key stays unused. */
function hasRun(reply: Uint8Array): boolean {
  const outcome = decodeReply(reply);
  return outcome.type !== "failed" || outcome.code === "MachineFailed";
}

function ok(value: unknown): Uint8Array {
  return encodeReply({ type: "ok", value });
}

function refused(code: GatewayRefusal): Uint8Array {
  return encodeReply({ type: "refused", code, data: undefined });
}
