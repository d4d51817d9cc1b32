/**
 * Rule 7: committed entries are never lost or changed, and clients get only what those entries justify.
 * @module
 */
import type { ClientMessage, ServerMessage } from "../../../../kernel/protocol/client-messages.ts";
import { sessionIdOf } from "../../../../kernel/protocol/session.ts";
import { findById, type View } from "../../../../kernel/protocol/view.ts";
import { identityKey } from "../disk-model.ts";
import { entryIn, type Facts, holdsChain, type NodeFacts } from "../facts.ts";
import { hashBytes } from "../hashes.ts";
import type { ObservedCore } from "../observed.ts";
import type { Rule } from "../rule.ts";
import { requestKey } from "./exactly-once.ts";

/** Requests whose answers claim that something has been committed or decided. */
type AdminRequest = Extract<ClientMessage, { readonly type: "end" | "change" }>;

/**
 * The replies, notifications and session ends that committed entries justify, and the requests that await an answer.
 */
interface Committed {
  readonly requests: Set<string>;
  readonly notices: Set<string>;
  /** Sessions that have ended. */
  readonly ended: Set<string>;
  readonly pending: Map<string, AdminRequest>;
}

export const committedEntries: Rule = {
  number: 7,
  statement:
    "A committed entry is never lost, reordered or changed. Replies, grants and notifications come only from committed entries.",
  watch(facts, violated) {
    const known: Committed = { requests: new Set(), notices: new Set(), ended: new Set(), pending: new Map() };
    const { requests, notices, ended, pending } = known;
    return {
      asked(node, _core, client, message) {
        if (message.type === "end" || message.type === "change")
          pending.set(pendingKey(node, client, message), message);
      },
      committed(node, view, from, through) {
        for (let seqno = from + 1; seqno <= through; seqno++) {
          const entry = facts.committed(seqno)?.entry;
          if (entry === undefined) continue;
          if (entry.number > 0) requests.add(requestKey(entry.session, entry.number));
          if (entry.kind === "end") ended.add(sessionIdOf(entry.session));
        }
        const missing = memberWithout(facts, view, through, facts.chainAt(through));
        if (missing !== undefined)
          violated(`${node.id} commits ${through} in view ${view.vid}, and ${missing} does not have it durably`);
      },
      activated(node, core, view) {
        const missing = memberWithout(facts, view, core.commit, node.data.written.log.chainAt(core.commit));
        if (missing !== undefined)
          violated(`${node.id} activates view ${view.vid} at ${core.commit}, and ${missing} does not have its log`);
      },
      applied(_entry, { notices: made }) {
        for (const { session, body } of made) notices.add(noticeKey(session, body));
      },
      moved(node, core, before) {
        if (core.applied === (before?.applied ?? 0) && core.commit === before?.commit) return;
        const fault = faultOfPosition(facts, core, before?.applied ?? 0);
        if (fault !== undefined) violated(`${node.id} ${fault}`);
      },
      copied({ at }) {
        const entry = facts.committed(at.seqno)?.entry;
        if (at.seqno > 0 && entry?.vid !== at.vid)
          violated(`a copy has executed ${at.vid}.${at.seqno}, and what is committed there is of view ${entry?.vid}`);
      },
      answered(node, core, client, message) {
        const asked =
          message.type === "ended" || message.type === "changed"
            ? pending.get(pendingKey(node, client, message))
            : undefined;
        const fault = uncommittedClaim(facts, core, known, message, asked);
        if (fault !== undefined) violated(`${node.id} sends ${fault}`);
      },
    };
  },
};

/** Rule 6 covers members whose data a fault has destroyed. */
function memberWithout(facts: Facts, view: View, through: number, chain: number | undefined): string | undefined {
  for (const member of view.members) {
    const key = identityKey(member);
    const data = facts.dataOf.get(key);
    if (data?.lostBecause !== undefined) continue;
    if (data === undefined || !holdsChain(data.durable, through, chain)) return key;
  }
  return undefined;
}

function faultOfPosition(facts: Facts, core: ObservedCore, before: number): string | undefined {
  const { committedThrough } = facts;
  if (core.commit > committedThrough)
    return `takes ${core.commit} for committed, and no primary has committed beyond ${committedThrough}`;
  if (core.applied > committedThrough) return `has applied ${core.applied}, and only ${committedThrough} is committed`;
  for (let seqno = Math.max(before, core.log.base.seqno) + 1; seqno <= core.applied; seqno++) {
    const entry = entryIn(core, seqno);
    const committed = facts.committed(seqno);
    if (entry !== undefined && committed !== undefined && entry.vid !== committed.entry.vid)
      return `applies ${entry.vid}.${seqno}, and ${committed.entry.vid}.${seqno} is committed at that index`;
  }
  return undefined;
}

function uncommittedClaim(
  facts: Facts,
  core: ObservedCore,
  { requests, notices, ended }: Committed,
  message: ServerMessage,
  asked: AdminRequest | undefined,
): string | undefined {
  switch (message.type) {
    case "reply": {
      const request = requestKey(message.session, message.number);
      return requests.has(request) ? undefined : `a reply to ${request}, which is not committed`;
    }
    case "opened": {
      const { vid, seqno } = message.session;
      return facts.committed(seqno)?.entry.vid === vid ? undefined : `opened ${vid}.${seqno}, which is not committed`;
    }
    case "notice": {
      if (core.applied > facts.committedThrough) return "a notice from a state that is not committed";
      if (facts.replay === undefined) return undefined;
      const session = sessionIdOf(message.session);
      return notices.has(noticeKey(session, message.body))
        ? undefined
        : `${session} a notice that no committed entry gave`;
    }
    case "ended": {
      if (asked?.type !== "end") return undefined;
      const { vid, seqno } = asked.session;
      const isOpen = facts.committed(seqno)?.entry.vid === vid && !ended.has(sessionIdOf(asked.session));
      return isOpen ? `that session ${vid}.${seqno} has ended, and no committed entry ends it` : undefined;
    }
    case "changed": {
      const view = facts.chosen.get(message.vid);
      if (asked?.type !== "change" || (view !== undefined && reflects(view, asked))) return undefined;
      return `that view ${message.vid} has the request to ${asked.action} ${asked.id}, and no such view was chosen`;
    }
    default:
      return undefined;
  }
}

function reflects(view: View, { action, id }: Extract<AdminRequest, { readonly type: "change" }>): boolean {
  const isKnown = findById(view.acceptors, id) !== undefined;
  if (action === "add") return isKnown || findById(view.invited, id) !== undefined;
  return action === "remove" ? !isKnown && view.barred.includes(id) : !view.barred.includes(id);
}

function pendingKey(node: NodeFacts, client: number, { xid }: { readonly xid: number }): string {
  return `${node.id} ${node.run} ${client} ${xid}`;
}

function noticeKey(session: string, body: Uint8Array): string {
  return `${session} ${hashBytes(body)}`;
}
