/**
 * Rule 8. (The linearizability checker looks at the same from the clients' side.)
 * @module
 */
import type { Rule } from "../rule.ts";

interface Question {
  readonly run: number;
  readonly through: number;
  readonly newestChosen: number;
  readonly order: number;
}

export const freshReads: Rule = {
  number: 8,
  statement: "A read reflects everything that was committed before it was requested.",
  watch(facts, violated) {
    /** A client asks again under the same number, so that several of one may wait; they are answered in their order. */
    const asked = new Map<string, Question[]>();
    return {
      asked(node, _core, client, message) {
        const isRead = message.type === "query" && message.consistency === "linearizable";
        const isCopy = message.type === "copy" && message.next === 0;
        if (!isRead && !isCopy) return;
        const { committedThrough: through, newestChosen } = facts;
        const order = facts.confirmations.order();
        const key = `${node.id} ${client} ${message.xid}`;
        const waiting = (asked.get(key) ?? []).filter(({ run }) => run === node.run);
        asked.set(key, [...waiting, { run: node.run, through, newestChosen, order }]);
      },
      answered(node, core, client, message) {
        if (message.type !== "answer" && message.type !== "copied" && message.type !== "declined") return;
        const waiting = asked.get(`${node.id} ${client} ${message.xid}`);
        // Which of them is declined nobody can see: an answer has to be as new as the oldest that may be left.
        const question = message.type === "declined" ? waiting?.pop() : waiting?.shift();
        if (question === undefined || question.run !== node.run || message.type === "declined") return;
        if (core.applied < question.through)
          violated(`${node.id} answers a read from ${core.applied}; ${question.through} was committed when it came`);
        // A majority had accepted that view, so a majority cannot have said since that it accepted nothing.
        const vid = core.view?.vid ?? 0;
        if (question.newestChosen > vid)
          violated(`${node.id} answers a read in view ${vid}; view ${question.newestChosen} was chosen when it came`);
        const missing = core.view === undefined ? 0 : facts.confirmations.missing(node.id, core.view, question.order);
        if (missing > 0) violated(`${node.id} answers a read that ${missing} of a majority have not confirmed`);
      },
      copied({ at, askedThrough }) {
        if (at.seqno < askedThrough)
          violated(`a copy is of the state at ${at.seqno}; ${askedThrough} was committed when it was asked for`);
      },
      decidesToSend(node, core, to, message) {
        if (message.type !== "confirmed" || message.accepted) return;
        if ((core.view?.vid ?? 0) > message.vid)
          violated(`${node.id} confirms view ${message.vid} to ${to}, and knows view ${core.view?.vid}`);
        if (node.data.written.acceptedIn(message.vid + 1) !== undefined)
          violated(`${node.id} says to ${to} that it has accepted nothing for view ${message.vid + 1}`);
      },
    };
  },
};
