/**
 * Follows each revocation of the cached lock, from the `revoke` to the next grant. Clients that take turns may cause
 * one at every turn, so the page keeps showing one of them.
 * @module
 */
import type { Entry, StorageRecord } from "viewstamp/kernel";
import type { LockNotice } from "viewstamp/locks";
import type { Node } from "../cluster/node.ts";
import { CLIENTS } from "../cluster/settings.ts";
import { acquireStatusOf, commandOf, type Message, noticeOf } from "../cluster/wire.ts";
import type { TraceCard } from "../protocol.ts";
import type { RequestTraces } from "./requests.ts";
import { Steps } from "./steps.ts";
import { tokenName, viewstampName } from "./words.ts";

interface Revocation {
  readonly holder: string;
  readonly session: Entry["session"];
  readonly token: bigint;
  readonly steps: Steps;
  /** `granted`: the next grant is on its way to its client. */
  phase: "revoking" | "granted" | "over";
}

export class RevocationTrace {
  shown: Revocation | undefined;
  #latest: Revocation | undefined;
  #showsNext = true;
  readonly #requests: RequestTraces;

  constructor(requests: RequestTraces) {
    this.#requests = requests;
  }

  followLatest(): void {
    this.shown = this.#latest;
  }

  followNext(): void {
    this.#showsNext = true;
  }

  card(): TraceCard {
    if (this.shown === undefined) return { text: "No cached lock has been revoked.", steps: [] };
    const { holder, token, steps } = this.shown;
    return {
      text: `Another client asked for the lock that ${holder} had cached with ${tokenName(token)}.`,
      steps: steps.all,
    };
  }

  sent(message: Message, from: string): void {
    if (message.type === "notice") return this.#noticeSent(noticeOf(message.body), message.session, from);
    const open = this.#open;
    if (open === undefined || message.type !== "reply" || message.session.seqno === open.session.seqno) return;
    // The waiter has given up, and a later request has found the lock free.
    if (acquireStatusOf(message.body) === "granted") open.phase = "over";
  }

  arrived(message: Message, _from: string, to: string): void {
    const open = this.#open;
    if (open === undefined || message.type !== "notice" || !CLIENTS.includes(to)) return;
    const notice = noticeOf(message.body);
    if (notice.type === "revoke" && notice.token === open.token)
      open.steps.add(`The revoke reaches ${to}, which stops reusing the lock.`);
    if (notice.type === "granted" && notice.token > open.token) {
      open.steps.add(`The grant reaches ${to}.`);
      open.phase = "over";
    }
  }

  stored(record: StorageRecord, node: Node): void {
    const open = this.#open;
    if (open?.phase !== "revoking" || record.kind !== "append") return;
    for (const entry of record.entries) {
      if (entry.session.seqno !== open.session.seqno || node.view?.primary !== node.id) continue;
      const logs = (what: string): void => open.steps.add(`Node ${node.id} logs ${what} as ${viewstampName(entry)}.`);
      if (entry.kind === "end") logs(`the expiry of ${open.holder}'s session`);
      if (entry.kind === "command" && commandOf(entry.body) === "release") logs(`the release of ${open.holder}`);
    }
  }

  /** A notice that is sent again has a token that is already known. */
  #noticeSent(notice: LockNotice, session: Entry["session"], from: string): void {
    if (!("token" in notice) || notice.token <= (this.#latest?.token ?? 0)) return;
    const client = this.#requests.clientOf(session);
    if (notice.type === "revoke") {
      this.#latest = { holder: client, session, token: notice.token, steps: new Steps(), phase: "revoking" };
      this.#latest.steps.add(`Node ${from} queues that request, and sends revoke to ${client}.`);
      if (this.#showsNext) this.followLatest();
      this.#showsNext = false;
    } else if (notice.type === "granted" && this.#latest?.phase === "revoking") {
      this.#latest.phase = "granted";
      this.#latest.steps.add(`Node ${from} sends granted to ${client}, with ${tokenName(notice.token)}.`);
    }
  }

  get #open(): Revocation | undefined {
    return this.#latest?.phase === "over" ? undefined : this.#latest;
  }
}
