/**
 * Leaves a connection open for its unanswered queries after the client has moved to another node. The old node may only
 * have been busy with a slow query. A late answer is still linearizable, even from a former primary. That node
 * confirmed its role after the query was made.
 * @module
 */
import type { Thrown } from "../../protocol/client-messages.ts";
import type { ClientLink } from "./link.ts";

/** The oldest connections are kept, because the query that began first ends first. */
const MAX_LINKS = 2;

type Answered = (xid: number, body: Uint8Array, thrown: Thrown | undefined) => void;

export class LateAnswers {
  /** For each connection, the xids of its unanswered queries. */
  readonly #owed: Map<ClientLink, Set<number>> = new Map();
  readonly #answered: Answered;

  constructor(answered: Answered) {
    this.#answered = answered;
  }

  /** Takes over the connection until these queries have ended. Returns `false` if the caller must close it. */
  keep(link: ClientLink, xids: readonly number[]): boolean {
    if (xids.length === 0 || this.#owed.size === MAX_LINKS) return false;
    this.#owed.set(link, new Set(xids));
    let thrown: Thrown | undefined;
    link.handOver({
      received: (_, message) => {
        if (message.type === "answer") this.#answered(message.xid, message.body, thrown);
        else if (message.type === "declined") this.#settle(link, message.xid);
        thrown = message.type === "thrown" ? message : undefined;
      },
      ended: () => this.#owed.delete(link),
    });
    return true;
  }

  queryEnded(xid: number): void {
    if (this.#owed.size > 0) for (const link of this.#owed.keys()) this.#settle(link, xid);
  }

  #settle(link: ClientLink, xid: number): void {
    const xids = this.#owed.get(link);
    if (xids?.delete(xid) !== true || xids.size > 0) return;
    this.#owed.delete(link);
    link.drop("its queries have ended", true);
  }
}
