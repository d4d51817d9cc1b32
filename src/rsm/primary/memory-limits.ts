/**
 * The primary's checks of a command before it is appended: the quota on state, the bound on retained replies, and a
 * machine's limit per session. Commands that declare `grows: false` pass the first two, so deletes and releases always
 * go on.
 * @module
 */
import type { RefusalCode, Request } from "../../protocol/client-messages.ts";
import type { Entry } from "../../protocol/entry.ts";
import { measureEncoded } from "../../protocol/machine-memory.ts";
import { Queue } from "../../util/queue.ts";
import type { Uses } from "../components.ts";
import { retainedBytes } from "../state/sessions.ts";
import type { Growth } from "../state/state-meter.ts";
import type { LiveSession } from "./live-sessions.ts";

type Dependencies = Uses<"state" | "meter" | "log">;

/** The expected size of a reply rises at once and falls by this factor with each smaller one. */
const REPLY_DECAY = 15 / 16;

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

/** Commands that use the reserve (`CallAccess.usesReserve`) are accepted up to this multiple of the quota. */
const WITH_RESERVE = 9 / 8;

export class MemoryLimits {
  readonly #node: Dependencies;
  /** The commands that are appended and not yet executed. */
  readonly #pending: Growth = { commands: 0, bytes: 0 };
  /** The memory that the input of each of them takes, in the order of the log. */
  readonly #inputs: Queue<number> = new Queue();
  /** The first command that this view appended. `#inputs` does not cover earlier ones. */
  #firstSeqno: number | undefined;
  #expectedReplyBytes = 0;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** Why the request must not be appended now, if there is a reason. */
  refusal(live: LiveSession, request: Request): Refusal | undefined {
    if (request.skip) return undefined;
    // The client was notified that this command failed, so a duplicate that arrives later must fail too.
    if (live.overQuota?.has(request.number) === true) return this.#quotaExceeded();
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

  appended(live: LiveSession, entry: Entry): void {
    live.overQuota?.delete(entry.number);
    if (entry.kind !== "command") return;
    live.lastCommandAt = entry.seqno;
    const bytes = this.#node.options.maxStateBytes === undefined ? 0 : inputBytes(entry.body);
    this.#firstSeqno ??= entry.seqno;
    this.#inputs.push(bytes);
    this.#pending.commands++;
    this.#pending.bytes += bytes;
  }

  executed(entry: Entry, reply: Uint8Array | undefined): void {
    if (entry.kind !== "command" || this.#firstSeqno === undefined || entry.seqno < this.#firstSeqno) return;
    const bytes = this.#inputs.shift() as number;
    this.#pending.commands--;
    this.#pending.bytes -= bytes;
    this.#node.meter.correct(entry, bytes);
    this.#expectedReplyBytes = Math.max(reply?.length ?? 0, this.#expectedReplyBytes * REPLY_DECAY);
  }

  #memoryRefusal(live: LiveSession, request: Request): Refusal | undefined {
    const refusal = this.#stateRefusal(live, 1) ?? this.#replyRefusal(live, request);
    if (refusal === undefined) return undefined;
    const { grows, usesReserve } = this.#node.state.machine.access("command", request.body);
    if (!grows) return undefined;
    return usesReserve ? this.#stateRefusal(live, WITH_RESERVE) : refusal;
  }

  /**
   * The refusal is final only once the session's earlier commands are executed, because they may add or release items.
   */
  #sessionRefusal({ session }: LiveSession, { body, number }: Request): Refusal | undefined {
    const { state, log } = this.#node;
    let room = state.machine.sessionRoom?.(body, session.id);
    if (room === undefined) return undefined;
    if (number === session.lastNumber + 1) return room < 0 ? SESSION_FULL : undefined;
    for (let seqno = state.applied.seqno + 1; seqno <= log.end && room >= 0; seqno++) {
      const entry = log.entry(seqno);
      if (entry.session.seqno === session.opened.seqno) room -= entry.body.length;
    }
    return room < 0 ? SESSION_MAYBE_FULL : undefined;
  }

  /** Only a measurement gives a final refusal. An estimate may be too high, so it only makes the client wait. */
  #stateRefusal(live: LiveSession, factor: number): Refusal | undefined {
    const { meter, config } = this.#node;
    const quota = meter.quota(config.view);
    if (quota === undefined) return undefined;
    if (meter.bytes === undefined) return MEASURING;
    if (meter.bytes + meter.growth(this.#pending) < factor * quota) return undefined;
    // The session's own last command may have been a delete that made room.
    return meter.bytes >= factor * quota && meter.through >= live.lastCommandAt ? this.#quotaExceeded() : MEASURING;
  }

  #quotaExceeded(): Refusal {
    const { meter, config } = this.#node;
    const text =
      `the cluster's state has reached its quota of ${meter.quota(config.view)} bytes, and this command could make ` +
      "it larger; delete data, or raise maxStateBytes (--max-state-bytes) and the heap limit on every node";
    return { code: "QUOTA_EXCEEDED", text };
  }

  /**
   * Refuses only a session that has more than its share, so one that never acknowledges cannot block the others. The
   * request's own acknowledgement counts, because the client has no other way to make room.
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

function inputBytes(body: Uint8Array): number {
  try {
    return measureEncoded(body);
  } catch {
    // A body that does not decode is never executed, and so adds nothing.
    return 0;
  }
}
