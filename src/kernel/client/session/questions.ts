/**
 * Queues a client's *questions*, which are its queries and membership changes, until they are answered. Unlike
 * commands, they need no session and no order, and can safely be sent again at any time.
 * @module
 */
import type { Change, Query } from "../../protocol/client-messages.ts";
import { Queue } from "../../util/queue.ts";
import { LateAnswers } from "../connection/late-answers.ts";
import type { ClientLink } from "../connection/link.ts";
import type { Call, WaitingPlace } from "./call.ts";

export type Asked = Query | Change;

class Question implements WaitingPlace {
  readonly message: Asked;
  readonly call: Call;
  /** Whether any node may answer, and not only the primary. */
  readonly isLocal: boolean;
  sent = false;
  /** Whether an earlier attempt at a membership change may have been decided. */
  inDoubt = false;
  /** Whether the question was answered or abandoned. A queue that still contains it skips it. */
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

/** Abandoned questions are purged once the queues contain this many more than twice the number of live questions. */
const MAX_ABANDONED = 64;

const RENEW_AFTER = 512;

export class Questions {
  /** By xid, in the order they were asked. */
  #all: Map<number, Question> = new Map();
  #removals = 0;
  /** The unsent questions that need the primary, and those that any node can answer. */
  readonly #forPrimary: Queue<Question> = new Queue();
  readonly #forAny: Queue<Question> = new Queue();
  /** Local queries that were refused and wait for the back-off to end. */
  readonly #refused: Queue<Question> = new Queue();
  #inFlight = 0;
  readonly #late: LateAnswers;

  /** `beforeLateAnswer` is called when an answer comes on a connection that the client has left. */
  constructor(beforeLateAnswer: () => void) {
    this.#late = new LateAnswers((xid, body, thrown) => {
      beforeLateAnswer();
      this.answered(xid)?.answered(body, thrown);
    });
  }

  /** The number of unanswered questions on this connection. */
  get inFlight(): number {
    return this.#inFlight;
  }

  add(message: Asked, call: Call): void {
    const question = new Question(message, call, this);
    call.waitsIn = question;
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

  /** Removes an answered question and returns its call. Returns `undefined` for a duplicate answer. */
  answered(xid: number): Call | undefined {
    const question = this.#all.get(xid);
    if (question === undefined) return undefined;
    this.#remove(question);
    return question.call;
  }

  /** Rejects a question that the cluster refused permanently. An earlier attempt at a change may have succeeded. */
  reject(xid: number, reason: (what: string, outcomeUnknown: boolean) => Error): void {
    const question = this.#all.get(xid);
    if (question === undefined) return;
    this.#remove(question);
    question.call.failed(reason(question.call.what, question.message.type === "change" && question.inDoubt));
  }

  /** Returns the question with this xid, unless it has been answered. */
  find(xid: number): Asked | undefined {
    return this.#all.get(xid)?.message;
  }

  /** Whether this xid belongs to an unanswered question that only the primary can answer. */
  isForPrimary(xid: number): boolean {
    return this.#all.get(xid)?.isLocal === false;
  }

  /** Queues a refused question again. `mayBeDone` means that a change may have been decided. */
  refused(xid: number, mayBeDone: boolean): void {
    const question = this.#all.get(xid);
    if (question === undefined || !question.sent) return;
    question.sent = false;
    if (mayBeDone) question.inDoubt = true;
    this.#inFlight--;
    (question.isLocal ? this.#refused : this.#forPrimary).push(question);
  }

  /** Lets refused local queries be sent again, because the back-off has ended. */
  release(): void {
    for (const question of this.#refused.takeAll()) this.#forAny.push(question);
  }

  /** Call before `resendAll`. Returns whether the connection stays open for the queries in flight on it. */
  listenOn(link: ClientLink): boolean {
    const xids = [...this.#all].flatMap(([xid, { sent, message }]) => (sent && message.type === "query" ? xid : []));
    return this.#late.keep(link, xids);
  }

  /** Queues every unanswered question again, because the connection has ended. */
  resendAll(): void {
    this.#inFlight = 0;
    for (const queue of this.#unsent) queue.takeAll();
    for (const question of this.#all.values()) {
      if (question.sent) question.inDoubt = true;
      question.sent = false;
      (question.isLocal ? this.#forAny : this.#forPrimary).push(question);
    }
  }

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
    // On V8, a long-lived Map keeps removed values alive until a full collection, so the Map is replaced regularly.
    if (++this.#removals > RENEW_AFTER + 4 * this.#all.size) {
      this.#all = new Map(this.#all);
      this.#removals = 0;
    }
    question.isOver = true;
    this.#late.queryEnded(question.message.xid);
    if (question.sent) this.#inFlight--;
  }

  get #unsent(): readonly Queue<Question>[] {
    return [this.#forPrimary, this.#forAny, this.#refused];
  }
}
