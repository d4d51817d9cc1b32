/**
 * Follows each request from its client into the logs, and back as a reply.
 * @module
 */
import type { Entry, StorageRecord } from "viewstamp/kernel";
import type { Node } from "../cluster/node.ts";
import { CLIENTS, TOKENS_PER_ENTRY } from "../cluster/settings.ts";
import { membersOf } from "../cluster/views.ts";
import { acquireStatusOf, commandOf, type Message, noticeOf } from "../cluster/wire.ts";
import type { TraceCard } from "../protocol.ts";
import { Steps } from "./steps.ts";
import { list, viewstampName } from "./words.ts";

/** A session and a number identify a request, however often it is sent. */
type RequestId = Pick<Entry, "session" | "number">;

interface Trace extends RequestId {
  readonly client: string;
  readonly command: string;
  readonly steps: Steps;
  /** The request's latest entry. A request whose entry a view change drops gets another. */
  entry: Entry | undefined;
  /** The nodes whose logs have that entry. */
  readonly holders: Set<Node>;
  isAnswered: boolean;
}

const KEPT_TRACES = 16;

export class RequestTraces {
  /** Oldest first. */
  #recent: readonly Trace[] = [];
  #followed: Trace | undefined;

  follow(command: string): void {
    this.#followed = this.#recent.findLast((trace) => trace.command === command) ?? this.#followed;
  }

  /** The client that has recently used this session. */
  clientOf({ seqno }: Entry["session"]): string {
    return this.#recent.find(({ session }) => session.seqno === seqno)?.client ?? "a client";
  }

  card(): TraceCard {
    if (this.#followed === undefined) return { text: "No client has asked for the lock yet.", steps: [] };
    const { client, command, entry, holders, steps } = this.#followed;
    const subject = `The ${command} of ${client}`;
    if (entry === undefined) return { text: `${subject} is in no log.`, steps: steps.all };
    const executors = [...holders].filter(({ status }) => (status?.applied ?? 0) >= entry.seqno);
    const [logged, executed] = [holders, executors].map((nodes) => list([...nodes].map(({ id }) => id)));
    const text = `${subject} has viewstamp ${viewstampName(entry)}. Logged by ${logged}. Executed by ${executed}.`;
    return { text, steps: steps.all };
  }

  sent(message: Message, from: string): void {
    if (message.type === "request" && CLIENTS.includes(from) && !message.skip) {
      const trace = this.#find(message) ?? this.#begin(message, from, commandOf(message.body));
      trace.steps.add(`${from} sends ${trace.command}.`);
    } else if (message.type === "reply") {
      const trace = this.#find(message);
      if (trace?.entry === undefined) return;
      const status = acquireStatusOf(message.body);
      trace.isAnswered = true;
      trace.steps.add(
        `Every member has it, so node ${from} has executed it, and replies${status ? ` "${status}"` : ""}.`,
        "reply",
      );
    } else if (message.type === "notice") {
      const notice = noticeOf(message.body);
      if (notice.type !== "granted") return;
      const seqno = Number(notice.token) / TOKENS_PER_ENTRY;
      const trace = this.#all().find(({ entry, isAnswered }) => isAnswered && entry?.seqno === seqno);
      trace?.steps.add(`The same entry grants the lock to ${this.clientOf(message.session)}.`, "grant");
    }
  }

  arrived(message: Message, from: string, to: string): void {
    if (message.type === "invoked") return this.#acknowledged(message, from, to);
    if (message.type === "request") this.#find(message)?.steps.add(`The request reaches node ${to}.`);
    if (!CLIENTS.includes(to)) return;
    if (message.type === "requestRefused") this.#find(message)?.steps.add(`Node ${from} answers ${message.code}.`);
    if (message.type === "reply") this.#find(message)?.steps.add(`The reply reaches ${to}.`);
  }

  stored(record: StorageRecord, node: Node): void {
    if (record.kind === "append") for (const entry of record.entries) this.#appended(entry, node);
    if (record.kind !== "truncate") return;
    for (const { entry, holders, steps } of this.#all()) {
      if (entry === undefined || entry.seqno <= record.seqno || !holders.delete(node)) continue;
      steps.add(`Node ${node.id} drops ${viewstampName(entry)}, which a newer view's log lacks.`);
    }
  }

  /** The primary is the first to store an entry. */
  #appended(entry: Entry, node: Node): void {
    const trace = entry.kind === "command" ? this.#find(entry) : undefined;
    if (trace === undefined) return;
    if (entry.vid > (trace.entry?.vid ?? 0)) {
      trace.entry = entry;
      trace.holders.clear();
      trace.steps.add(`Node ${node.id} logs it as ${viewstampName(entry)}, and sends it to the backups.`);
    }
    if (entry.vid === trace.entry!.vid) trace.holders.add(node);
  }

  /** Learners acknowledge too, but no commit waits for them. */
  #acknowledged({ vid, seqno }: { vid: number; seqno: number }, from: string, to: string): void {
    for (const { entry, holders, steps, isAnswered } of this.#all()) {
      const view = [...holders].find(({ id }) => id === to)?.view;
      if (isAnswered || view?.vid !== vid || entry!.seqno > seqno || !membersOf(view).includes(from)) continue;
      steps.add(`Node ${from} acknowledges ${viewstampName(entry!)}.`);
    }
  }

  #begin({ session, number }: RequestId, client: string, command: string): Trace {
    const progress = { steps: new Steps(), entry: undefined, holders: new Set<Node>(), isAnswered: false };
    const trace = { session, number, client, command, ...progress };
    this.#recent = [...this.#recent, trace].slice(-KEPT_TRACES);
    this.#followed ??= trace;
    return trace;
  }

  #find({ session, number }: RequestId): Trace | undefined {
    return this.#all().find((trace) => trace.session.seqno === session.seqno && trace.number === number);
  }

  #all(): readonly Trace[] {
    return this.#followed === undefined ? [] : [this.#followed, ...this.#recent];
  }
}
