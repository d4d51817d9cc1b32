/**
 * Rule 8: reads are fresh. The campaigns' linearizability checker tests the same from the clients' side.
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
    /** A retry reuses its `xid`, so several requests may wait under one key. They are answered in order. */
    const asked = new Map<string, Question[]>();
    return {
      asked(node, _core, client, message) {
        const isRead = message.type === "query" && message.consistency === "linearizable";
        const startsBackup = message.type === "copy" && message.next === 0;
        if (!isRead && !startsBackup) return;
        const { committedThrough: through, newestChosen } = facts;
        const order = facts.confirmations.order();
        const key = `${node.id} ${client} ${message.xid}`;
        const waiting = (asked.get(key) ?? []).filter(({ run }) => run === node.run);
        asked.set(key, [...waiting, { run: node.run, through, newestChosen, order }]);
      },
      answered(node, core, client, message) {
        if (message.type !== "answer" && message.type !== "copied" && message.type !== "declined") return;
        const waiting = asked.get(`${node.id} ${client} ${message.xid}`);
        // A refusal could be for any of the waiting requests. Dropping the newest is lenient: the next answer need only
        // be fresh enough for the oldest.
        const question = message.type === "declined" ? waiting?.pop() : waiting?.shift();
        if (question === undefined || question.run !== node.run || message.type === "declined") return;
        if (core.applied < question.through)
          violated(`${node.id} answers a read from ${core.applied}; ${question.through} was committed when it came`);
        // A majority had accepted the newer view, so no majority can have confirmed the older one since.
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
