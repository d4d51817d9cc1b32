/**
 * The part of rule 13 that holds for any machine: a primary extends a session only if no newer view can end it early.
 * @module
 */
import type { KeepAlive } from "../../../../kernel/protocol/client-messages.ts";
import { sessionIdOf } from "../../../../kernel/protocol/session.ts";
import { type NodeId, sameViewstamp, type Viewstamp } from "../../../../kernel/protocol/view.ts";
import { entryIn, type Facts } from "../facts.ts";
import type { ObservedCore } from "../observed.ts";
import type { Rule } from "../rule.ts";

interface Question {
  readonly run: number;
  readonly session: Viewstamp;
  readonly newestChosen: number;
  readonly order: number;
}

export const keepAlives: Rule = {
  number: 13,
  statement:
    "Fencing tokens never repeat or decrease. A client stops trusting a lock before the cluster can grant it to another client.",
  watch(facts, violated) {
    const asked = new Map<string, Question>();
    return {
      asked(node, _core, client, message) {
        if (message.type === "keepAlive")
          asked.set(keyOf(node.id, client, message), question(facts, node.run, message));
      },
      answered(node, core, client, message) {
        if (message.type !== "keptAlive" && message.type !== "declined") return;
        const key = keyOf(node.id, client, message);
        const question = asked.get(key);
        if (question === undefined) return;
        asked.delete(key);
        if (question.run !== node.run || message.type === "declined") return;
        const fault = faultOfConfirmation(facts, node.id, core, question);
        if (fault !== undefined) violated(`${node.id} keeps session ${sessionIdOf(question.session)} alive ${fault}`);
      },
    };
  },
};

function keyOf(id: string, client: number, { xid }: { readonly xid: number }): string {
  return `${id} ${client} ${xid}`;
}

function question({ newestChosen, confirmations }: Facts, run: number, { session }: KeepAlive): Question {
  return { run, session, newestChosen, order: confirmations.order() };
}

/** A client that gets this answer trusts its session for a whole TTL. */
function faultOfConfirmation(
  facts: Facts,
  primary: NodeId,
  core: ObservedCore,
  { session, newestChosen, order }: Question,
): string | undefined {
  const vid = core.view?.vid ?? 0;
  if (newestChosen > vid) return `in view ${vid}; view ${newestChosen} was chosen when it asked`;
  const missing = core.view === undefined ? 0 : facts.confirmations.missing(primary, core.view, order);
  if (missing > 0) return `without a majority that has confirmed it, by ${missing}`;
  if (facts.node(primary).data.written.acceptedIn(vid + 1) !== undefined)
    return `and has itself accepted a value for view ${vid + 1}`;
  for (let seqno = core.applied + 1; seqno <= core.log.end; seqno++) {
    const entry = entryIn(core, seqno);
    if (entry?.kind === "end" && sameViewstamp(entry.session, session)) return `after its end was appended at ${seqno}`;
  }
  return undefined;
}
