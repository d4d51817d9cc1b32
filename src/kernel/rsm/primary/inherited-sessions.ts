/**
 * Lets a new primary answer keep-alives while it is still executing its inherited log (docs/internals/replication.md).
 * That execution can take long. This class predicts which sessions will be open at the end of the log. It needs only
 * the `open` and `end` entries for that.
 * @module
 */
import type { Viewstamp } from "../../protocol/view.ts";
import type { Uses } from "../components.ts";

type Dependencies = Uses<"log" | "state">;

export class InheritedSessions {
  readonly #node: Dependencies;
  /** The sessions that the unexecuted part of the log ends, by the seqno of their `open` entry. */
  readonly #ending: Set<number> = new Set();

  /** The object is valid only until the next entry is appended. */
  constructor(node: Dependencies) {
    this.#node = node;
    for (let seqno = node.state.appliedSeqno + 1; seqno <= node.log.end; seqno++) {
      // Check `kind` first: reading `session` decodes the entry, and decoding all entries could cause a failover.
      const entry = node.log.entry(seqno);
      if (entry.kind === "end") this.#ending.add(entry.session.seqno);
    }
  }

  has(id: Viewstamp): boolean {
    const { log, state } = this.#node;
    if (this.#ending.has(id.seqno)) return false;
    if (id.seqno <= state.appliedSeqno) return state.sessions.get(id) !== undefined;
    return log.contains(id) && log.entry(id.seqno).kind === "open";
  }
}
