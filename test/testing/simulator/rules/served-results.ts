/**
 * Rule 18. The oracle's own replay says which results are right; what a node believes about itself does not count.
 * @module
 */
import type { ServerMessage } from "../../../../src/kernel/protocol/client-messages.ts";
import type { NodeFacts } from "../../../../src/testing/simulator/oracle/facts.ts";
import type { ObservedCore } from "../../../../src/testing/simulator/oracle/observed.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";

const FROM_STATE: ReadonlySet<ServerMessage["type"]> = new Set(["reply", "answer", "notice", "published"]);

/** All chunks of a backup show the state as of the first, so a later divergence does not affect them. */
function readsState(message: ServerMessage): boolean {
  return message.type === "copied" ? message.index === 0 : FROM_STATE.has(message.type);
}

export const servedResults: Rule = {
  number: 18,
  statement:
    "A replica whose results differ from those that were served answers nothing from its state, saves no snapshot of it, and activates no view.",
  watch(facts, violated) {
    const check = (node: NodeFacts, { applied, state }: ObservedCore, what: string): void => {
      const replayed = node.hasMiscomputed ? facts.replay?.hashAt(applied) : undefined;
      if (replayed !== undefined && replayed !== state.hash)
        violated(`${node.id} ${what}, and its results through ${applied} differ from those that were served`);
    };
    return {
      answered(node, core, _client, message) {
        if (readsState(message)) check(node, core, `sends a client "${message.type}"`);
      },
      saves: (node, core) => check(node, core, "saves a snapshot"),
      activated: (node, core, view) => check(node, core, `activates view ${view.vid}`),
    };
  },
};
