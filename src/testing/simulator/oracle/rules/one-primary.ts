/**
 * Rule 4: a view has one primary, and a viewstamp one entry.
 * @module
 */
import type { Entry } from "../../../../kernel/protocol/entry.ts";
import { hashEntry } from "../hashes.ts";
import type { Rule } from "../rule.ts";

export const onePrimary: Rule = {
  number: 4,
  statement: "A view has at most one active primary and is activated by one process. A viewstamp identifies one entry.",
  watch(facts, violated) {
    /** By seqno and vid: the hash of the entry. */
    const entryHashes = new Map<number, Map<number, number>>();
    /** The view that each node's current process found on its disk. */
    const found = new Map<string, number>();
    const remember = (id: string, entry: Entry): void => {
      const views = entryHashes.getOrInsertComputed(entry.seqno, () => new Map());
      const hash = hashEntry(entry);
      if (views.getOrInsert(entry.vid, hash) !== hash)
        violated(`${id}: viewstamp ${entry.vid}.${entry.seqno} names two entries`);
    };
    return {
      recovered(node, state) {
        found.set(node.id, state.view?.vid ?? 0);
      },
      activated(node, _core, view) {
        const before = facts.activations.get(view.vid);
        if (view.primary !== node.id)
          violated(`${node.id} activates view ${view.vid}, whose primary is ${view.primary}`);
        if (before !== undefined && (before.id !== node.id || before.run !== node.run))
          violated(
            `view ${view.vid} is activated by ${before.id} (run ${before.run}) and ${node.id} (run ${node.run})`,
          );
        if (found.get(node.id) === view.vid) violated(`${node.id} activates view ${view.vid}, found on its own disk`);
      },
      sent(node, _to, message) {
        if (message.type !== "invoke" && message.type !== "heartbeat") return;
        const lead = facts.leads.get(message.vid);
        if (lead === undefined || (lead.id === node.id && lead.run === node.run && lead.start === message.start))
          return;
        violated(
          `view ${message.vid} is led by ${lead.id} (run ${lead.run}) from ${lead.start} and ${node.id} (run ${node.run}) from ${message.start}`,
        );
      },
      writing(node, record) {
        if (record.kind === "append") for (const entry of record.entries) remember(node.id, entry);
      },
    };
  },
};
