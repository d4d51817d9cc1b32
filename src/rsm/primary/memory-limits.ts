/**
 * The primary's checks of a command before it is appended: the quota on state, the bound on retained replies, and a
 * machine's limit per session. Commands that declare `grows: false` pass the first two, so deletes and releases always
 * go on.
 * @module
 */

import { ANY_QUEUE, type CallAccess } from "../../protocol/access.ts";
import type { RefusalCode, Request } from "../../protocol/client-messages.ts";
import type { Entry } from "../../protocol/entry.ts";
import { RESERVES, SHORTAGE } from "../../protocol/heap-shares.ts";
import type { Callee, MemoryUse, QuotaTick, SetAside } from "../../protocol/machine-memory.ts";
import {
  HELD_BY_BEGUN_JOBS,
  ID_ADVICE,
  isReadable,
  largestUseText,
  NEVER_FITS,
  STATE_IS_FULL,
  WAITS_FOR_TURN,
} from "../../protocol/memory-uses.ts";
import {
  doBegunJobsExceedReserve,
  FirstRecordWait,
  freeAfter,
  freeFor,
  freeForAddedJobs,
  freeOutOfTurn,
  isRefusedAtOnce,
  type Kind,
  kindOf,
  neverFits,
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

/** The threshold that applies to a command, and the bytes that are free below it. */
interface Demand {
  readonly kind: Kind;
  readonly callee: Callee | undefined;
  readonly free: number;
  readonly isLargeValue?: boolean;
  /** For the large value of a step: whether it would be that step's turn, as far as the executed entries show. */
  readonly hasTurn?: boolean;
}

export interface Refusal {
  readonly code: RefusalCode;
  readonly text: string;
}

/**
 * A command may be appended, and counts toward this kind's part of the quota. It is `unlimited` if it uses no quota, or
 * if the state is far from the quota.
 */
export type Admission = Kind | "unlimited";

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

/** Names what keeps new jobs out, and what to do about it. */
function fullBacklogTexts(usage: Usage, keepsIds: boolean): [subject: string, advice: string] {
  const { backlogBytes, failedBytes, rateBytes } = usage.counted;
  if (keepsIds && areIdsLarger(usage)) return ["the ids of finished jobs have reached their", ID_ADVICE];
  if (rateBytes > Math.max(backlogBytes, failedBytes))
    return [
      "the groups whose starts count towards a groupRate have reached their",
      "use fewer groups or a shorter perMs",
    ];
  if (failedBytes <= backlogBytes) return ["the backlog of jobs has reached its", "run or cancel jobs"];
  return [
    "failed jobs have reached their",
    `run them again with jobs.retryAll(queue, "failed"), or delete them with jobs.prune(queue, "failed") and, for later failures, ${ID_ADVICE}`,
  ];
}

export class MemoryLimits {
  readonly #node: Dependencies;
  /** The commands that are appended and not yet executed. */
  readonly #pending = { commands: 0, bytes: 0 };
  /** The memory that each of them is expected to add, in the order of the log. */
  readonly #inputs: Queue<PendingCommand> = new Queue();
  /** The first command that this view appended. `#inputs` does not cover earlier ones. */
  #firstSeqno: number | undefined;
  /** The last large value of a step that was admitted. Until it is executed, the state does not show its turn. */
  #stepSeqno = 0;
  #expectedReplyBytes = 0;
  readonly #ticks: QuotaTicks;
  #now = 0;
  readonly #wait: FirstRecordWait = new FirstRecordWait();
  /** Listing the uses visits every queue, so refusals share the list while the usage stays the same. */
  #uses: { readonly usage: Usage | undefined; readonly list: readonly MemoryUse[] } = { usage: undefined, list: [] };
  readonly #unmeasured: Partial<Record<Kind, UnmeasuredCommands>> = {};

  constructor(node: Dependencies) {
    this.#node = node;
    this.#ticks = new QuotaTicks(node);
  }

  /** Whether the request may be appended now. */
  check(live: LiveSession, request: Request): Admission | Refusal {
    if (request.skip) return "unlimited";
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
    const callee = state.machine.memory.calleeOf(entry.body);
    if (callee?.isCounted !== true) live.lastUncountedAt = entry.seqno;
    const budget = meter.budgetOf(callee);
    const bytes = options.maxStateBytes === undefined ? 0 : state.machine.memory.expectedBytes(entry.body);
    this.#firstSeqno ??= entry.seqno;
    this.#inputs.push({ callee, inputBytes: bytes, budget });
    this.#pending.commands++;
    this.#pending.bytes += bytes + budget;
    if (admission === "unlimited") return;
    this.#wait.appended(admission, entry.body.length);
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
  takeTick(now: number): QuotaTick | undefined {
    const usage = this.#node.meter.usage(this.#node.config.view);
    this.#now = now;
    return usage && this.#ticks.take(usage);
  }

  /** A command must fit the quota, and then the bound on retained replies. */
  #checkMemory(live: LiveSession, request: Request): Admission | Refusal {
    const usage = this.#usageNearQuota(request);
    const overReplies = this.#replyRefusal(live, request);
    // Far from both limits, the input need not be decoded.
    if (usage === undefined && overReplies === undefined) return "unlimited";
    const access = this.#node.state.machine.access("command", request.body);
    const verdict = usage === undefined ? "unlimited" : this.#checkQuota(live, request, access, usage);
    const isExempt = !access.grows || access.reserve === "heldLocks";
    return isRefusal(verdict) || isExempt ? verdict : (overReplies ?? verdict);
  }

  /** The usage, unless every command fits. No command has less free quota than a job for the longest queue. */
  #usageNearQuota({ body }: Request): Usage | undefined {
    const { meter, config, state } = this.#node;
    const usage = meter.usage(config.view);
    if (usage === undefined) return meter.knownUsage(config.view);
    const growth = meter.growth + this.#pending.bytes;
    const isNear = growth + usage.quota * OWN_SHARE >= leastFreeForJobs(usage, true);
    return isNear || state.machine.memory.setAsideBy?.(body) !== undefined ? usage : undefined;
  }

  /** A command that does not fit waits. It is refused for good only if its kind has no free quota at all. */
  #checkQuota(live: LiveSession, request: Request, access: CallAccess, usage: Usage): Admission | Refusal {
    const { meter, config, state, log } = this.#node;
    const demand = this.#demandOf(live, request, access, usage);
    if (demand === undefined) return "unlimited";
    const { kind, free } = demand;
    if (kind === "writes" && meter.usage(config.view) === undefined) return MEASURING;
    if (demand.hasTurn !== undefined && this.#fits(demand, access, usage)) this.#stepSeqno = log.end + 1;
    else if (demand.hasTurn && this.#stepSeqno > state.appliedSeqno) return MEASURING;
    if (this.#fits(demand, access, usage) || this.#wait.letsPass(kind, request.body.length, this.#now)) return kind;
    // While there is free quota, only the estimate of the growth is in the way, and it may be too high. And the
    // session's last command may have been a delete, so we measure before we refuse, unless the kind is refused at
    // once.
    const isCurrent = state.appliedSeqno >= live.lastCommandAt && meter.through >= live.lastUncountedAt;
    const isFinal = free <= 0 && (isCurrent || isRefusedAtOnce(kind, usage));
    return isFinal ? this.#quotaExceeded(request, access) : MEASURING;
  }

  /** Gives `undefined` for a command that uses no quota. */
  #demandOf({ session }: LiveSession, { body }: Request, access: CallAccess, usage: Usage): Demand | undefined {
    const { memory } = this.#node.state.machine;
    const callee = memory.calleeOf(body);
    const setAside = memory.setAsideBy?.(body);
    if (setAside !== undefined) return this.#demandToSetAside(setAside, callee, usage);
    const claim = access.invalid === undefined ? memory.claimOf(body, session.id) : undefined;
    const freeJobBytes = access.grows ? freeForAddedJobs(usage, memory, access, claim) : undefined;
    // A user's command changes its own machine too, so its growth is estimated as that of any write.
    const addsOnlyJobs = freeJobBytes !== undefined && access.addsFrom !== ANY_QUEUE;
    const kind = addsOnlyJobs ? "jobs" : kindOf(access, claim, usage, callee?.isCounted === true);
    return kind && { kind, callee, free: freeJobBytes ?? freeFor(kind, access, claim, usage, body.length) };
  }

  #demandToSetAside(setAside: SetAside, callee: Callee | undefined, usage: Usage): Demand {
    const { state } = this.#node;
    const free = freeAfter(setAside, usage, state.machine.memory);
    const demand = { kind: "jobs", callee, free, isLargeValue: "value" in setAside } as const;
    if (setAside.turn?.isStep !== true) return demand;
    const hasTurn = setAside.turn.ahead === undefined;
    const isSure = hasTurn && this.#stepSeqno <= state.appliedSeqno;
    return { ...demand, hasTurn, free: isSure ? free : Math.min(free, freeOutOfTurn(setAside, usage)) };
  }

  /** Whether the growth that is not measured yet leaves free quota. If it may not, the measurement is hurried. */
  #fits({ kind, callee, free, isLargeValue }: Demand, { reserve }: CallAccess, { quota }: Usage): boolean {
    const { meter, state } = this.#node;
    const isCounted = callee?.isCounted === true;
    // Values that are admitted together must all leave quota for their jobs, or each would keep out the others.
    if (isLargeValue) return this.#pending.bytes * (1 + 1 / SHORTAGE.backlogPerFree) < free;
    const own = this.#unmeasuredOf(kind);
    // What a counted command adds is known once it is executed, so it waits only for pending commands.
    own.measured(isCounted && kind !== "locks" ? state.appliedSeqno : meter.through);
    if (this.#pending.bytes + (isCounted ? 0 : meter.growth) < free) return true;
    meter.hurry();
    // Deletes, results and locks go on during a measurement, so the growth assumed for all commands may never fall
    // below the free quota. A command therefore waits only for those of its own kind.
    if (reserve !== undefined && kind !== "jobs") return own.growth(0) < Math.min(free, quota * RESERVES[reserve]);
    return own.growth(meter.budgetOf(callee)) < Math.min(free, quota * OWN_SHARE);
  }

  #unmeasuredOf(kind: Kind): UnmeasuredCommands {
    return (this.#unmeasured[kind] ??= new UnmeasuredCommands());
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

  #quotaExceeded({ scope, body }: Request, { reserve, addsTo, keepsIds }: CallAccess): Refusal {
    const { meter, config, state } = this.#node;
    const usage = meter.knownUsage(config.view);
    if (this.#uses.usage !== usage) this.#uses = { usage, list: state.machine.memory.uses() };
    const { memory } = state.machine;
    // The largest queue may have only results, which give way by themselves. So queues are ranked by what they keep.
    const keptBy = ({ queue }: MemoryUse): number =>
      queue === undefined ? Number.MAX_SAFE_INTEGER : memory.backlogOf(queue) + memory.idBytesOf(queue);
    const uses = this.#uses.list.filter((use) => isReadable(use, scope)).sort((a, b) => keptBy(b) - keptBy(a));
    const largest = largestUseText(uses, memory.kvGauges());
    // A number for maxStateBytes would end the larger budget outside the heap.
    const isAutomatic = usage !== undefined && usage.outsideWeight < 1;
    const quota = isAutomatic ? "quota" : `quota of ${meter.quota(config.view)} bytes`;
    let cause = `${STATE_IS_FULL} ${quota}${reserve ? ` and the ${reserve === "work" ? "jobs" : "locks"}' reserve` : ""}: ${largest}; delete data`;
    if (addsTo !== undefined && usage !== undefined && freeForWrites(usage) > 0) {
      const [subject, advice] = fullBacklogTexts(usage, keepsIds === true);
      cause = `${subject} part of the ${quota}: ${largest}; ${advice}`;
    }
    const setAside = memory.setAsideBy?.(body);
    if (setAside?.value !== undefined) {
      const { ahead, mayGiveWay } = setAside.turn ?? {};
      const wait = ahead === undefined ? "" : `${WAITS_FOR_TURN}${ahead}; `;
      const isHeld = usage !== undefined && doBegunJobsExceedReserve(usage);
      const advice = wait + (isHeld ? (mayGiveWay ? HELD_BY_BEGUN_JOBS : "let other jobs end") : "delete data");
      cause =
        usage !== undefined && neverFits(setAside, usage)
          ? `${NEVER_FITS} ${quota}; store it elsewhere`
          : `the value needs ${setAside.bytes} bytes, which the ${quota} lacks: ${largest}; ${advice}`;
    } else if (setAside !== undefined)
      cause = `the jobs of onEnd need ${setAside.bytes} more bytes, which the ${quota} lacks: ${largest}; let the jobs of both queues run first`;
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
