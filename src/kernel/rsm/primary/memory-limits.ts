/**
 * Lets the primary refuse a command before it is appended, if it would take too much memory. There are three limits:
 * the quota on the replicated state, the bound on the replies that sessions retain, and a machine's limit per session.
 * Commands that declare `grows: false` skip the first two, so that deletes and releases work in a full cluster.
 * @module
 */

import type { CallAccess } from "../../protocol/access.ts";
import type { RefusalCode, Request } from "../../protocol/client-messages.ts";
import type { Entry } from "../../protocol/entry.ts";
import type { Callee, MemoryUse } from "../../protocol/machine-memory.ts";
import { isReadable } from "../../protocol/memory-uses.ts";
import type { Admitter, Demand, Usage } from "../../protocol/quota.ts";
import { loggedCall } from "../../protocol/subject.ts";
import { OWN_SHARE } from "../../quota/usage.ts";
import { Queue } from "../../util/queue.ts";
import type { Uses } from "../components.ts";
import { retainedBytes } from "../state/sessions.ts";
import type { LiveSession } from "./live-sessions.ts";
import { UnmeasuredCommands } from "./unmeasured-commands.ts";

type Dependencies = Uses<"state" | "meter" | "log">;

/** The expected size of a reply rises at once and falls by this factor with each smaller one. */
const REPLY_DECAY = 15 / 16;

interface PendingCommand {
  readonly callee: Callee | undefined;
  readonly inputBytes: number;
  readonly budget: number;
}

export interface Refusal {
  readonly code: RefusalCode;
  readonly text: string;
}

/**
 * A command may be appended, and counts toward this kind's part of the quota. It is `UNLIMITED` if it uses no quota, or
 * if the state is far from the quota.
 */
export type Admission = Demand["kind"];

const UNLIMITED: Admission = "unlimited";

export function isRefusal(verdict: Admission | Refusal): verdict is Refusal {
  return typeof verdict !== "string";
}

const MEASURING: Refusal = {
  code: "OVERLOADED",
  text: "the state may be near its quota (maxStateBytes), and the primary is measuring it",
};

const SESSION_FULL: Refusal = {
  code: "QUOTA_EXCEEDED",
  text: "the command would take its session past the machine's limit for one client; release something first",
};

const SESSION_MAYBE_FULL: Refusal = {
  code: "OVERLOADED",
  text: "the session may be near the machine's limit for one client, so its earlier commands must finish first",
};

export class MemoryLimits {
  readonly #node: Dependencies;
  /** The commands that are appended and not yet executed. */
  readonly #pending = { commands: 0, bytes: 0 };
  /** The memory that each of them is expected to add, in the order of the log. */
  readonly #inputs: Queue<PendingCommand> = new Queue();
  /** The first command that this view appended. `#inputs` does not cover earlier ones. */
  #firstSeqno: number | undefined;
  #expectedReplyBytes = 0;
  readonly #admitter: Admitter;
  #now = 0;
  /** Listing the uses visits every queue, so refusals share the list while the usage stays the same. */
  #uses: { readonly usage: Usage | undefined; readonly list: readonly MemoryUse[] } = { usage: undefined, list: [] };
  readonly #unmeasured: Partial<Record<Admission, UnmeasuredCommands>> = {};

  constructor(node: Dependencies) {
    this.#node = node;
    const { state, log } = node;
    this.#admitter = state.machine.memory.policy.admitter({ applied: () => state.appliedSeqno, end: () => log.end });
  }

  /** Whether the request may be appended now. */
  check(live: LiveSession, request: Request): Admission | Refusal {
    if (request.skip) return UNLIMITED;
    // The client was notified that this command failed, so a duplicate that arrives later must fail too.
    if (live.overQuota?.has(request.number) === true)
      return this.#quotaExceeded(request, this.#node.state.machine.access("command", request.body));
    const verdict = this.#sessionRefusal(live, request) ?? this.#checkMemory(live, request);
    if (!isRefusal(verdict) || verdict.code !== "QUOTA_EXCEEDED") return verdict;
    // Each final refusal takes memory, so a session gets final refusals only for a bounded range of request numbers
    // ahead.
    const { maxSessionReplies, maxPendingEntries } = this.#node.options;
    const share = Math.ceil(maxPendingEntries / this.#node.state.sessions.size);
    if (request.number - live.lastAppended > Math.min(maxSessionReplies, share)) return MEASURING;
    (live.overQuota ??= new Set()).add(request.number);
    return verdict;
  }

  appended(live: LiveSession, entry: Entry, admission: Admission): void {
    live.overQuota?.delete(entry.number);
    if (entry.kind !== "command") return;
    live.lastCommandAt = entry.seqno;
    const { options, state, meter } = this.#node;
    const { body } = loggedCall(entry.body);
    const callee = state.machine.memory.calleeOf(body);
    if (callee?.isCounted !== true) live.lastUncountedAt = entry.seqno;
    const budget = meter.budgetOf(callee);
    const bytes = options.maxStateBytes === undefined ? 0 : state.machine.memory.expectedBytes(body);
    this.#firstSeqno ??= entry.seqno;
    this.#inputs.push({ callee, inputBytes: bytes, budget });
    this.#pending.commands++;
    this.#pending.bytes += bytes + budget;
    if (admission === UNLIMITED) return;
    this.#admitter.appended(admission, body.length);
    this.#unmeasuredOf(admission).add(entry.seqno, bytes);
  }

  executed(entry: Entry, reply: Uint8Array | undefined): void {
    if (entry.kind !== "command" || this.#firstSeqno === undefined || entry.seqno < this.#firstSeqno) return;
    const { callee, inputBytes, budget } = this.#inputs.shift() as PendingCommand;
    this.#pending.commands--;
    this.#pending.bytes -= inputBytes + budget;
    this.#node.meter.correct(entry, callee, inputBytes);
    this.#expectedReplyBytes = Math.max(reply?.length ?? 0, this.#expectedReplyBytes * REPLY_DECAY);
  }

  /** A tick about memory that must be appended now. */
  takeTick(now: number): object | undefined {
    const usage = this.#node.meter.usage(this.#node.config.view);
    this.#now = now;
    return usage && this.#admitter.takeTick(usage);
  }

  /** A command must fit the quota, and then the bound on retained replies. */
  #checkMemory(live: LiveSession, request: Request): Admission | Refusal {
    const usage = this.#usageNearQuota(request);
    const overReplies = this.#replyRefusal(live, request);
    // Far from both limits, the input need not be decoded.
    if (usage === undefined && overReplies === undefined) return UNLIMITED;
    const access = this.#node.state.machine.access("command", request.body);
    const verdict = usage === undefined ? UNLIMITED : this.#checkQuota(live, request, access, usage);
    const isExempt = !access.grows || access.reserve?.passesReplyBound === true;
    return isRefusal(verdict) || isExempt ? verdict : (overReplies ?? verdict);
  }

  /** The usage, unless every command fits. */
  #usageNearQuota({ body }: Request): Usage | undefined {
    const { meter, config } = this.#node;
    const usage = meter.usage(config.view);
    if (usage === undefined) return meter.knownUsage(config.view);
    const growth = meter.growth + this.#pending.bytes + usage.quota * OWN_SHARE;
    return this.#admitter.isNear(body, usage, growth) ? usage : undefined;
  }

  /** A command that does not fit waits. It is refused for good only if its kind has no free quota at all. */
  #checkQuota(live: LiveSession, request: Request, access: CallAccess, usage: Usage): Admission | Refusal {
    const { meter, config, state } = this.#node;
    const { body } = request;
    const callee = state.machine.memory.calleeOf(body);
    const demand = this.#admitter.demandOf({ body, session: live.session.id, access, callee }, usage);
    if (demand === undefined) return UNLIMITED;
    if (demand.measurement === "first" && meter.usage(config.view) === undefined) return MEASURING;
    const decision = this.#admitter.decide(demand, this.#fits(demand, callee, usage), usage, this.#now);
    if (decision === "admit") return demand.kind;
    // While there is free quota, only the estimate of the growth is in the way, and it may be too high. And the
    // session's last command may have been a delete, so we measure before we refuse.
    const isCurrent = state.appliedSeqno >= live.lastCommandAt && meter.through >= live.lastUncountedAt;
    const isFinal = demand.free <= 0 && (decision === "refuse" || (decision === "measure" && isCurrent));
    return isFinal ? this.#quotaExceeded(request, access) : MEASURING;
  }

  /** Whether the growth that is not measured yet leaves free quota. If it may not, the measurement is hurried. */
  #fits(demand: Demand, callee: Callee | undefined, { quota }: Usage): boolean {
    const { meter, state } = this.#node;
    const { kind, free, reserveBytes, measurement, pendingWeight } = demand;
    if (pendingWeight !== undefined) return this.#pending.bytes * pendingWeight < free;
    const isCounted = callee?.isCounted === true;
    const own = this.#unmeasuredOf(kind);
    // What a counted command adds is known once it is executed, so it waits only for pending commands.
    own.measured(isCounted && measurement !== "each" ? state.appliedSeqno : meter.through);
    if (this.#pending.bytes + (isCounted ? 0 : meter.growth) < free) return true;
    meter.hurry();
    // Deletes and commands with a reserve go on during a measurement, so the growth assumed for all commands may never
    // fall below the free quota. A command therefore waits only for those of its own kind.
    if (reserveBytes !== undefined) return own.growth(0) < Math.min(free, reserveBytes);
    return own.growth(meter.budgetOf(callee)) < Math.min(free, quota * OWN_SHARE);
  }

  #unmeasuredOf(kind: Admission): UnmeasuredCommands {
    return (this.#unmeasured[kind] ??= new UnmeasuredCommands());
  }

  /**
   * The refusal is final only once the session's earlier commands are executed, because they may add or release items.
   */
  #sessionRefusal({ session }: LiveSession, { body, number }: Request): Refusal | undefined {
    const { state, log } = this.#node;
    let free = state.machine.memory.freeInSession(body, session.id);
    if (free === undefined) return undefined;
    if (number === session.lastNumber + 1) return free < 0 ? SESSION_FULL : undefined;
    for (let seqno = state.applied.seqno + 1; seqno <= log.end && free >= 0; seqno++) {
      const entry = log.entry(seqno);
      if (entry.session.seqno === session.opened.seqno) free -= entry.body.length;
    }
    return free < 0 ? SESSION_MAYBE_FULL : undefined;
  }

  #quotaExceeded({ scope, body }: Request, access: CallAccess): Refusal {
    const { meter, config, state } = this.#node;
    const { memory } = state.machine;
    const usage = meter.knownUsage(config.view);
    if (this.#uses.usage !== usage) this.#uses = { usage, list: memory.uses() };
    const uses = this.#uses.list.filter((use) => isReadable(use, scope));
    // A number for maxStateBytes would end the larger budget outside the heap.
    const isAutomatic = usage !== undefined && usage.outsideWeight < 1;
    const quota = isAutomatic ? "quota" : `quota of ${meter.quota(config.view)} bytes`;
    const cause = state.machine.memory.policy.adviceFor({ body, access, usage, quota, uses });
    const text = `${cause}, or raise ${isAutomatic ? "the memory" : "maxStateBytes (--max-state-bytes)"} and the heap limit on every node`;
    return { code: "QUOTA_EXCEEDED", text };
  }

  /**
   * Refuses only a session that has more than its share, so one that never acknowledges cannot block the others. The
   * request's own acknowledgement counts, because the client has no other way to free memory.
   */
  #replyRefusal({ session, lastAppended }: LiveSession, { acknowledgedThrough }: Request): Refusal | undefined {
    const { maxRetainedReplyBytes: limit } = this.#node.options;
    const { sessions } = this.#node.state;
    const expected = this.#expectedReplyBytes;
    if (limit === undefined || sessions.replyBytes + this.#pending.commands * expected < limit) return undefined;
    const unacknowledged = session.replies.slice(Math.max(0, acknowledgedThrough - session.acknowledgedThrough));
    const own = retainedBytes(unacknowledged) + (lastAppended - session.lastNumber) * expected;
    if (own < limit / sessions.size) return undefined;
    const text = `unacknowledged replies have reached maxRetainedReplyBytes (${limit}); wait for earlier calls to finish`;
    return { code: "OVERLOADED", text };
  }
}
