/**
 * Rule 7.
 * @module
 */
import type { ClientMessage, ServerMessage } from "../../../protocol/client-messages.ts";
import { sessionIdOf } from "../../../protocol/session.ts";
import { findById, type View } from "../../../protocol/view.ts";
import { hashBytes } from "../chain.ts";
import { identityKey } from "../disk-model.ts";
import { entryIn, type Facts, holdsChain, type NodeFacts } from "../facts.ts";
import type { CoreEye } from "../observed.ts";
import type { Rule } from "../observer.ts";
import { requestKey } from "./exactly-once.ts";

/** What a client is told when it has come to pass. */
type Wish = Extract<ClientMessage, { readonly type: "end" | "change" }>;

/** What committed entries allow to be said, and what the answers without a name of their own are to. */
interface Grounds {
  readonly requests: Set<string>;
  readonly notices: Set<string>;
  /** Sessions that have ended. */
  readonly ended: Set<string>;
  readonly wishes: Map<string, Wish>;
}

export const committedStays: Rule = {
  number: 7,
  statement:
    "A committed entry is never lost, reordered or changed. Replies, grants and notifications come only from committed entries.",
  watch(facts, violated) {
    const grounds: Grounds = { requests: new Set(), notices: new Set(), ended: new Set(), wishes: new Map() };
    const { requests, notices, ended, wishes } = grounds;
    return {
      asked(node, _core, client, message) {
        if (message.type === "end" || message.type === "change") wishes.set(wishKey(node, client, message), message);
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
        const wish =
          message.type === "ended" || message.type === "changed"
            ? wishes.get(wishKey(node, client, message))
            : undefined;
        const fault = unfounded(facts, core, grounds, message, wish);
        if (fault !== undefined) violated(`${node.id} sends ${fault}`);
      },
    };
  },
};

/** A member whose data was ruined is rule 6's business. */
function memberWithout(facts: Facts, view: View, through: number, chain: number | undefined): string | undefined {
  for (const member of view.members) {
    const key = identityKey(member);
    const data = facts.dataOf.get(key);
    if (data?.ruined !== undefined) continue;
    if (data === undefined || !holdsChain(data.durable, through, chain)) return key;
  }
  return undefined;
}

function faultOfPosition(facts: Facts, core: CoreEye, before: number): string | undefined {
  const { committedThrough } = facts;
  if (core.commit > committedThrough)
    return `takes ${core.commit} for committed, and no primary has committed beyond ${committedThrough}`;
  if (core.applied > committedThrough) return `has applied ${core.applied}, and only ${committedThrough} is committed`;
  for (let seqno = Math.max(before, core.log.base.seqno) + 1; seqno <= core.applied; seqno++) {
    const entry = entryIn(core, seqno);
    const place = facts.committed(seqno);
    if (entry !== undefined && place !== undefined && entry.vid !== place.entry.vid)
      return `applies ${entry.vid}.${seqno}, and ${place.entry.vid}.${seqno} is committed at that index`;
  }
  return undefined;
}

function unfounded(
  facts: Facts,
  core: CoreEye,
  { requests, notices, ended }: Grounds,
  message: ServerMessage,
  wish: Wish | undefined,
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
      if (wish?.type !== "end") return undefined;
      const { vid, seqno } = wish.session;
      const isOpen = facts.committed(seqno)?.entry.vid === vid && !ended.has(sessionIdOf(wish.session));
      return isOpen ? `that session ${vid}.${seqno} has ended, and no committed entry ends it` : undefined;
    }
    case "changed": {
      const view = facts.chosen.get(message.vid);
      if (wish?.type !== "change" || (view !== undefined && hasCome(view, wish))) return undefined;
      return `that view ${message.vid} has the request to ${wish.action} ${wish.id}, and no such view was chosen`;
    }
    default:
      return undefined;
  }
}

function hasCome(view: View, { action, id }: Extract<Wish, { readonly type: "change" }>): boolean {
  const isKnown = findById(view.acceptors, id) !== undefined;
  if (action === "add") return isKnown || findById(view.invited, id) !== undefined;
  return action === "remove" ? !isKnown && view.barred.includes(id) : !view.barred.includes(id);
}

function wishKey(node: NodeFacts, client: number, { xid }: { readonly xid: number }): string {
  return `${node.id} ${node.life} ${client} ${xid}`;
}

function noticeKey(session: string, body: Uint8Array): string {
  return `${session} ${hashBytes(body)}`;
}
