/**
 * The primary's checks of a command before it is appended: the quota on state, the bound on retained replies, and a
 * machine's limit per session. Commands that declare `grows: false` pass the first two, so deletes and releases always
 * go on.
 * @module
 */

import { ANY_QUEUE, type CallAccess } from "../../protocol/access.ts";
import type { RefusalCode, Request } from "../../protocol/client-messages.ts";
import type { Entry } from "../../protocol/entry.ts";
import { RESERVES } from "../../protocol/heap-shares.ts";
import type { Callee, MemoryUse, QuotaTick } from "../../protocol/machine-memory.ts";
import { ID_ADVICE, isReadable, largestUseText, STATE_IS_FULL } from "../../protocol/memory-uses.ts";
import {
  FirstRecordWait,
  freeFor,
  freeForAddedJobs,
  isRefusedAtOnce,
  type Kind,
  kindOf,
} from "../../quota/admission.ts";
import { areIdsLarger, freeForWrites, leastFreeForJobs, type Usage } from "../../quota/free-quota.ts";
import { Queue } from "../../util/queue.ts";
import type { Uses } from "../components.ts";
import { retainedBytes } from "../state/sessions.ts";
import type { LiveSession } from "./live-sessions.ts";
import { QuotaTicks } from "./quota-ticks.ts";
import { UnmeasuredCommands } from "./unmeasured-commands.ts";

type Dependencies = Uses<"state" | "meter" | "log">;

/**
 * The part of the quota that a kind without a reserve may take between two measurements, regardless of the others.
 * Commands whose kind is not determined leave this much free.
 */
const OWN_SHARE = 1 / 32;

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
  readonly #ticks: QuotaTicks;
  #now = 0;
  readonly #wait: FirstRecordWait = new FirstRecordWait();
  /** Listing the uses visits every queue, so refusals share the list while the usage stays the same. */
  #uses: { readonly usage: Usage | undefined; readonly list: readonly MemoryUse[] } = { usage: undefined, list: [] };
  readonly #unmeasured: Partial<Record<Kind, UnmeasuredCommands>> = {};
  /** The kind of the command that was checked last, if it uses quota and the state is near the quota. */
  #checked: Kind | undefined;

  constructor(node: Dependencies) {
    this.#node = node;
    this.#ticks = new QuotaTicks(node);
  }

  /** Why the request must not be appended now, if there is a reason. */
  refusal(live: LiveSession, request: Request): Refusal | undefined {
    if (request.skip) return undefined;
    // The client was notified that this command failed, so a duplicate that arrives later must fail too.
    if (live.overQuota?.has(request.number) === true)
      return this.#quotaExceeded(request, this.#node.state.machine.access("command", request.body));
    const refusal = this.#sessionRefusal(live, request) ?? this.#memoryRefusal(live, request);
    if (refusal?.code !== "QUOTA_EXCEEDED") return refusal;
    // Each final refusal takes memory, so a session gets final refusals only for a bounded range of request numbers
    // ahead.
    const { maxSessionReplies, maxPendingEntries } = this.#node.options;
    const share = Math.ceil(maxPendingEntries / this.#node.state.sessions.size);
    if (request.number - live.lastAppended > Math.min(maxSessionReplies, share)) return MEASURING;
    (live.overQuota ??= new Set()).add(request.number);
    return refusal;
  }

  /** Call right after `refusal` has let the request pass. */
  appended(live: LiveSession, entry: Entry): void {
    live.overQuota?.delete(entry.number);
    if (entry.kind !== "command") return;
    live.lastCommandAt = entry.seqno;
    const { options, state, meter } = this.#node;
    const callee = state.machine.memory.calleeOf(entry.body);
    if (callee?.isCounted !== true) live.lastUncountedAt = entry.seqno;
    const budget = meter.budgetOf(callee);
    const bytes = options.maxStateBytes === undefined ? 0 : state.machine.memory.expectedBytes(entry.body);
    this.#firstSeqno ??= entry.seqno;
    this.#inputs.push({ callee, inputBytes: bytes, budget });
    this.#pending.commands++;
    this.#pending.bytes += bytes + budget;
    if (this.#checked === undefined) return;
    this.#wait.appended(this.#checked, entry.body.length);
    this.#unmeasuredOf(this.#checked).add(entry.seqno, bytes);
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
  takeTick(now: number): QuotaTick | undefined {
    const usage = this.#node.meter.usage(this.#node.config.view);
    this.#now = now;
    return usage && this.#ticks.take(usage);
  }

  #memoryRefusal(live: LiveSession, request: Request): Refusal | undefined {
    const { meter, config, state } = this.#node;
    const usage = meter.knownUsage(config.view);
    const isMeasured = meter.usage(config.view) !== undefined;
    const growth = meter.growth + this.#pending.bytes;
    const overReplies = this.#replyRefusal(live, request);
    // No command has less free quota than a job for the longest queue. Well below that, the input need not be decoded.
    const fitsAny =
      usage === undefined || (isMeasured && growth + usage.quota * OWN_SHARE < leastFreeForJobs(usage, true));
    this.#checked = undefined;
    if (fitsAny && overReplies === undefined) return undefined;
    const access = state.machine.access("command", request.body);
    const ifItFits = access.grows && access.reserve !== "heldLocks" ? overReplies : undefined;
    if (fitsAny) return ifItFits;
    const { memory } = state.machine;
    const callee = memory.calleeOf(request.body);
    const isCounted = callee?.isCounted === true;
    const claim = access.invalid === undefined ? memory.claimOf(request.body, live.session.id) : undefined;
    const freeJobBytes = access.grows ? freeForAddedJobs(usage, memory, access, claim) : undefined;
    // A user's command changes its own machine too, so its growth is estimated as that of any write.
    const kind =
      freeJobBytes === undefined || access.addsFrom === ANY_QUEUE ? kindOf(access, claim, usage, isCounted) : "jobs";
    this.#checked = kind;
    if (kind === undefined) return ifItFits;
    if (kind === "writes" && !isMeasured) return MEASURING;
    // What a counted command adds is known once it is executed, so it waits only for pending commands.
    this.#unmeasuredOf(kind).measured(isCounted && kind !== "locks" ? state.appliedSeqno : meter.through);
    const free = freeJobBytes ?? freeFor(kind, access, claim, usage, request.body.length);
    if ((isCounted ? this.#pending.bytes : growth) < free) return ifItFits;
    meter.hurry();
    if (this.#fitsOwnShare(kind, access, usage.quota, free, meter.budgetOf(callee))) return ifItFits;
    if (this.#wait.letsPass(kind, request.body.length, this.#now)) return ifItFits;
    // The estimate of the growth may be too high, so it only makes the client wait.
    if (free > 0) return MEASURING;
    // The session's last command may have been a delete that freed quota, so we measure before we refuse, unless this
    // kind is refused at once.
    const isCurrent = state.appliedSeqno >= live.lastCommandAt && meter.through >= live.lastUncountedAt;
    return isRefusedAtOnce(kind, usage) || isCurrent ? this.#quotaExceeded(request, access) : MEASURING;
  }

  #unmeasuredOf(kind: Kind): UnmeasuredCommands {
    return (this.#unmeasured[kind] ??= new UnmeasuredCommands());
  }

  /**
   * Deletes, results and locks go on during a measurement, so the growth assumed for all commands may never fall below
   * the free quota. A command therefore waits only for those of its own kind.
   */
  #fitsOwnShare(kind: Kind, { reserve }: CallAccess, quota: number, free: number, budget: number): boolean {
    const own = this.#unmeasuredOf(kind);
    if (reserve !== undefined && kind !== "jobs") return own.growth(0) < Math.min(free, quota * RESERVES[reserve]);
    return own.growth(budget) < Math.min(free, quota * OWN_SHARE);
  }

  /**
   * The refusal is final only once the session's earlier commands are executed, because they may add or release items.
   */
  #sessionRefusal({ session }: LiveSession, { body, number }: Request): Refusal | undefined {
    const { state, log } = this.#node;
    let free = state.machine.freeInSession(body, session.id);
    if (free === undefined) return undefined;
    if (number === session.lastNumber + 1) return free < 0 ? SESSION_FULL : undefined;
    for (let seqno = state.applied.seqno + 1; seqno <= log.end && free >= 0; seqno++) {
      const entry = log.entry(seqno);
      if (entry.session.seqno === session.opened.seqno) free -= entry.body.length;
    }
    return free < 0 ? SESSION_MAYBE_FULL : undefined;
  }

  #quotaExceeded({ scope }: Request, { reserve, addsTo, keepsIds }: CallAccess): Refusal {
    const { meter, config, state } = this.#node;
    const usage = meter.knownUsage(config.view);
    if (this.#uses.usage !== usage) this.#uses = { usage, list: state.machine.memory.uses() };
    const largest = largestUseText(
      this.#uses.list.filter((use) => isReadable(use, scope)),
      state.machine.memory.kvGauges(),
    );
    // A number for maxStateBytes would end the larger budget outside the heap.
    const isAutomatic = usage !== undefined && usage.outsideWeight < 1;
    const quota = isAutomatic ? "quota" : `quota of ${meter.quota(config.view)} bytes`;
    let cause = `${STATE_IS_FULL} ${quota}${reserve ? ` and the ${reserve === "work" ? "jobs" : "locks"}' reserve` : ""}: ${largest}; delete data`;
    if (addsTo !== undefined && usage !== undefined && freeForWrites(usage) > 0)
      cause =
        keepsIds && areIdsLarger(usage)
          ? `the ids of finished jobs have reached their part of the ${quota}: ${largest}; ${ID_ADVICE}`
          : usage.counted.failedBytes > usage.counted.backlogBytes
            ? `failed jobs have reached their part of the ${quota}: ${largest}; delete them with jobs.prune(queue, "failed")`
            : `the backlog of jobs has reached its part of the ${quota}: ${largest}; run or cancel jobs`;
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
