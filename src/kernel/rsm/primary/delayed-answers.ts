/**
 * Delays the primary's answers to clients while some members run different code, as in a rolling deploy. An answer
 * waits until those members have the hash of the primary's results. A successor can then check its state against what
 * clients were told. Answers keep their order.
 * @module
 */
import type { ServerMessage } from "../../protocol/client-messages.ts";
import type { Uses } from "../components.ts";
import type { Effect } from "../events.ts";

type Answer = Extract<Effect, { readonly type: "answer" }>;

/** An unresponsive member blocks commits, so only read answers pile up. At this many, all are sent anyway. */
const MAX_DELAYED = 20_000;

const VIEW_CHANGE = { code: "BUSY", outcomeUnknown: true, text: "a view change is in progress" } as const;

export class DelayedAnswers {
  readonly #node: Uses<"state">;
  readonly #delayed: { readonly seqno: number; readonly answer: Answer }[] = [];
  #heardThrough = Number.POSITIVE_INFINITY;

  constructor(node: Uses<"state">) {
    this.#node = node;
  }

  /** Returns whether the answer must wait. */
  readonly take = (answer: Answer): boolean => {
    const seqno = this.#node.state.appliedSeqno;
    const { type } = answer.message;
    if (seqno <= this.#heardThrough || type === "status" || type === "keptAlive") return false;
    if (this.#delayed.length >= MAX_DELAYED) this.#release(this.#delayed.length);
    this.#delayed.push({ seqno, answer });
    return true;
  };

  heardThrough(seqno: number): void {
    this.#heardThrough = seqno;
    this.#node.output.delaysAnswer = seqno === Number.POSITIVE_INFINITY ? undefined : this.take;
    if (this.#delayed.length > 0) this.#release(this.#delayed.findLastIndex((one) => one.seqno <= seqno) + 1);
  }

  /** Called when the view ends. The next primary may compute different results, so the clients must ask again. */
  refuseAll(): void {
    const { output } = this.#node;
    output.delaysAnswer = undefined;
    for (const { answer } of this.#delayed.splice(0))
      for (const message of refusalsOf(answer.message)) output.push({ ...answer, message });
  }

  #release(count: number): void {
    for (const { answer } of this.#delayed.splice(0, count)) this.#node.output.push(answer);
  }
}

/** Returns what to send instead of a delayed answer. Notices are dropped, because the next view resends them. */
function refusalsOf(message: ServerMessage): readonly ServerMessage[] {
  const declined = (xid: number): ServerMessage => ({ type: "declined", xid, ...VIEW_CHANGE, outcomeUnknown: false });
  switch (message.type) {
    case "reply":
      return [{ type: "requestRefused", session: message.session, number: message.number, ...VIEW_CHANGE }];
    case "published":
      return [message.xid, ...(message.others ?? [])].map(declined);
    case "answer":
    case "copied":
    case "pong":
    case "reached":
      return [declined(message.xid)];
    case "notice":
    case "streamed":
    case "thrown":
      return [];
    default:
      return [message];
  }
}
