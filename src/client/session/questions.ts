/**
 * What is asked without a session's number and may be asked again at will: queries, and an operator's changes.
 * @module
 */
import type { Change, Query } from "../../protocol/client-messages.ts";
import { Queue } from "../../util/queue.ts";
import type { Call, Holder } from "./call.ts";

export type Asked = Query | Change;

class Question implements Holder {
  readonly message: Asked;
  readonly call: Call;
  /** Any node may answer it. */
  readonly isLocal: boolean;
  sent = false;
  /** A change may have been decided by an earlier attempt. */
  inDoubt = false;
  /** It was answered or abandoned. A queue that still holds it skips it. */
  isOver = false;
  readonly #questions: Questions;

  constructor(message: Asked, call: Call, questions: Questions) {
    this.message = message;
    this.call = call;
    this.isLocal = message.type === "query" && message.consistency === "local";
    this.#questions = questions;
  }

  abandon(): boolean {
    this.#questions.abandon(this.message.xid);
    return this.message.type === "change" && (this.sent || this.inDoubt);
  }
}

/** The queues are cleared of abandoned questions when they hold this many beyond twice the live ones. */
const MAX_ABANDONED = 64;

const RENEW_AFTER = 512;

export class Questions {
  /** By xid, in the order they were asked. */
  #all: Map<number, Question> = new Map();
  #removals = 0;
  /** Not sent on this connection: those for the primary, and those any node answers. */
  readonly #forPrimary: Queue<Question> = new Queue();
  readonly #forAny: Queue<Question> = new Queue();
  /** Those for any node that were refused: they wait for the back-off. */
  readonly #refused: Queue<Question> = new Queue();
  #inFlight = 0;

  get size(): number {
    return this.#all.size;
  }

  /** Sent on this connection and unanswered. */
  get inFlight(): number {
    return this.#inFlight;
  }

  add(message: Asked, call: Call): void {
    const question = new Question(message, call, this);
    call.holder = question;
    this.#all.set(message.xid, question);
    (question.isLocal ? this.#forAny : this.#forPrimary).push(question);
  }

  abandon(xid: number): void {
    this.answered(xid);
    for (const queue of this.#unsent) {
      if (queue.size <= 2 * this.#all.size + MAX_ABANDONED) continue;
      for (const question of queue.takeAll()) if (!question.isOver) queue.push(question);
    }
  }

  sendToAny(send: (message: Asked) => void, maxInFlight: number): void {
    this.#send(this.#forAny, send, maxInFlight);
  }

  sendToPrimary(send: (message: Asked) => void, maxInFlight: number): void {
    this.#send(this.#forPrimary, send, maxInFlight);
  }

  /** The answer has come. Gives the call that waits for it; nothing for an answer that came before. */
  answered(xid: number): Call | undefined {
    const question = this.#all.get(xid);
    if (question === undefined) return undefined;
    this.#remove(question);
    return question.call;
  }

  /** The cluster refused it for good. An earlier attempt at a change may still have been decided. */
  reject(xid: number, reason: (what: string, outcomeUnknown: boolean) => Error): void {
    const question = this.#all.get(xid);
    if (question === undefined) return;
    this.#remove(question);
    question.call.failed(reason(question.call.what, question.message.type === "change" && question.inDoubt));
  }

  /** The question numbered so, if its answer has not come. */
  find(xid: number): Asked | undefined {
    return this.#all.get(xid)?.message;
  }

  /** Whether it waits for an answer that only the primary gives. */
  isForPrimary(xid: number): boolean {
    return this.#all.get(xid)?.isLocal === false;
  }

  /** It was refused and is to be asked again. `mayBeDone`: a change may have been decided. */
  refused(xid: number, mayBeDone: boolean): void {
    const question = this.#all.get(xid);
    if (question === undefined || !question.sent) return;
    question.sent = false;
    if (mayBeDone) question.inDoubt = true;
    this.#inFlight--;
    (question.isLocal ? this.#refused : this.#forPrimary).push(question);
  }

  /** The back-off is over. */
  release(): void {
    for (const question of this.#refused.takeAll()) this.#forAny.push(question);
  }

  /** The connection is gone: everything unanswered is to be asked again. */
  resendAll(): void {
    this.#inFlight = 0;
    for (const queue of this.#unsent) queue.takeAll();
    for (const question of this.#all.values()) {
      if (question.sent) question.inDoubt = true;
      question.sent = false;
      (question.isLocal ? this.#forAny : this.#forPrimary).push(question);
    }
  }

  /** Rejects every call that waits here. */
  failAll(reason: (outcomeUnknown: boolean) => Error): void {
    for (const question of [...this.#all.values()]) question.call.failed(reason(question.abandon()));
  }

  #send(queue: Queue<Question>, send: (message: Asked) => void, maxInFlight: number): void {
    while (queue.size > 0 && this.#inFlight < maxInFlight) {
      const question = queue.shift() as Question;
      if (question.isOver) continue;
      question.sent = true;
      this.#inFlight++;
      send(question.message);
    }
  }

  #remove(question: Question): void {
    this.#all.delete(question.message.xid);
    // On V8 the discarded tables of an old Map keep their values alive until a full collection. A young Map has no such cost.
    if (++this.#removals > RENEW_AFTER + 4 * this.#all.size) {
      this.#all = new Map(this.#all);
      this.#removals = 0;
    }
    question.isOver = true;
    if (question.sent) this.#inFlight--;
  }

  get #unsent(): readonly Queue<Question>[] {
    return [this.#forPrimary, this.#forAny, this.#refused];
  }
}
