/**
 * Checks a command against three memory limits before the primary appends it. The first is the quota on the replicated
 * state. The second bounds the replies that sessions retain. The third is a machine's limit per session. Commands with
 * `grows: false` skip the first two, so that deletes and releases work in a full cluster.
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

/** The expected reply size jumps up to any larger reply, and decays by this factor with each smaller reply. */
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
 * The kind of quota that an admitted command is charged to. It is `UNLIMITED` if the command uses no quota, or if the
 * state is far below the quota.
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
  /** The memory that each pending command is expected to add, in log order. */
  readonly #inputs: Queue<PendingCommand> = new Queue();
  /** The first command that this view appended. `#inputs` does not cover earlier ones. */
  #firstSeqno: number | undefined;
  #expectedReplyBytes = 0;
  readonly #admitter: Admitter;
  #now = 0;
  /** Listing the memory uses is expensive, so the list is cached until the usage changes. */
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
    // Each final refusal is remembered in `overQuota`. To bound that set, a request that is far ahead of the session's
    // last appended request gets a temporary refusal instead.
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

  /** Returns the body of a `tick` entry that the quota policy wants appended now, if any. */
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

  /** Returns the usage, or `undefined` if the state is so far below the quota that any command fits. */
  #usageNearQuota({ body }: Request): Usage | undefined {
    const { meter, config } = this.#node;
    const usage = meter.usage(config.view);
    if (usage === undefined) return meter.knownUsage(config.view);
    const growth = meter.growth + this.#pending.bytes + usage.quota * OWN_SHARE;
    return this.#admitter.isNear(body, usage, growth) ? usage : undefined;
  }

  /** A command that does not fit gets a temporary refusal. The refusal is final only if its kind has no free quota. */
  #checkQuota(live: LiveSession, request: Request, access: CallAccess, usage: Usage): Admission | Refusal {
    const { meter, config, state } = this.#node;
    const { body } = request;
    const callee = state.machine.memory.calleeOf(body);
    const demand = this.#admitter.demandOf({ body, session: live.session.id, access, callee }, usage);
    if (demand === undefined) return UNLIMITED;
    if (demand.measurement === "first" && meter.usage(config.view) === undefined) return MEASURING;
    const decision = this.#admitter.decide(demand, this.#fits(demand, callee, usage), usage, this.#now);
    if (decision === "admit") return demand.kind;
    // While some quota is free, the growth estimate may simply be too high, so the client should retry. A final refusal
    // also needs a current measurement, because the session's last command may have been a delete.
    const isCurrent = state.appliedSeqno >= live.lastCommandAt && meter.through >= live.lastUncountedAt;
    const isFinal = demand.free <= 0 && (decision === "refuse" || (decision === "measure" && isCurrent));
    return isFinal ? this.#quotaExceeded(request, access) : MEASURING;
  }

  /** True if quota is still free after the estimated unmeasured growth. Requests a measurement if in doubt. */
  #fits(demand: Demand, callee: Callee | undefined, { quota }: Usage): boolean {
    const { meter, state } = this.#node;
    const { kind, free, reserveBytes, measurement, pendingWeight } = demand;
    if (pendingWeight !== undefined) return this.#pending.bytes * pendingWeight < free;
    const isCounted = callee?.isCounted === true;
    const own = this.#unmeasuredOf(kind);
    // If the machine counts its own memory, a command's growth is known as soon as the command is executed.
    own.measured(isCounted && measurement !== "each" ? state.appliedSeqno : meter.through);
    if (this.#pending.bytes + (isCounted ? 0 : meter.growth) < free) return true;
    meter.hurry();
    // Deletes and commands with a reserve continue during a measurement, so the total estimated growth may never fall
    // below the free quota. A command therefore waits only for unmeasured commands of its own kind.
    if (reserveBytes !== undefined) return own.growth(0) < Math.min(free, reserveBytes);
    return own.growth(meter.budgetOf(callee)) < Math.min(free, quota * OWN_SHARE);
  }

  #unmeasuredOf(kind: Admission): UnmeasuredCommands {
    return (this.#unmeasured[kind] ??= new UnmeasuredCommands());
  }

  /** Checks the per-session limit. A refusal is final only after the session's earlier commands are executed. */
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
    // With an automatic quota, do not advise setting `maxStateBytes`: that would disable the larger off-heap budget.
    const isAutomatic = usage !== undefined && usage.outsideWeight < 1;
    const quota = isAutomatic ? "quota" : `quota of ${meter.quota(config.view)} bytes`;
    const cause = state.machine.memory.policy.adviceFor({ body, access, usage, quota, uses });
    const text = `${cause}, or raise ${isAutomatic ? "the memory" : "maxStateBytes (--max-state-bytes)"} and the heap limit on every node`;
    return { code: "QUOTA_EXCEEDED", text };
  }

  /**
   * Checks the bound on retained replies. Only a session above its share is refused, so a session that never
   * acknowledges cannot block the others. The request's own acknowledgement counts: a client cannot free memory
   * otherwise.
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
