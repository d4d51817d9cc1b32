/**
 * Rule 11: corruption is always detected, and intact data is never quarantined.
 * @module
 */
import type { DurableState } from "../../../../kernel/protocol/storage.ts";
import type { NodeFacts } from "../facts.ts";
import type { Recovery } from "../recovery.ts";
import type { Rule } from "../rule.ts";

export const noCorruption: Rule = {
  number: 11,
  statement: "Corrupt bytes are never taken for valid data or for missing data.",
  watch(_facts, violated) {
    return {
      recovering(node, state, recovery) {
        const fault = faultOf(node, state, recovery);
        if (fault !== undefined) violated(`${node.id} ${fault}`);
      },
      quarantining(node, reason) {
        // Only a fault can make a running node's data incomplete.
        if (node.data.lostBecause === undefined) violated(`${node.id} sets its data aside without need: ${reason}`);
      },
    };
  },
};

function faultOf(node: NodeFacts, state: DurableState, recovery: Recovery): string | undefined {
  const { lostBecause, durable } = node.data;
  switch (recovery.kind) {
    case "known":
      return undefined;
    case "quarantine": {
      // Data that never had a durable identity may be quarantined without loss.
      const isNeeded = lostBecause !== undefined || durable.identity === undefined;
      return isNeeded ? undefined : `set its data aside without need: ${recovery.reason}`;
    }
    case "unknown":
      if (state.identity === undefined) return `reads its corrupt data as absence: ${recovery.what} differs`;
      return `recovered a state that it never had: ${recovery.what} differs`;
  }
}
