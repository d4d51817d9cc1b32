/**
 * Rule 5: an old view commits nothing new.
 * @module
 */
import { entryIn } from "../facts.ts";
import type { Rule } from "../rule.ts";

export const noOldCommits: Rule = {
  number: 5,
  statement: "Once a view is active, an older view commits only entries that the newer view started with.",
  watch(facts, violated) {
    return {
      committed(node, view, _from, through) {
        for (let vid = view.vid + 1; vid <= facts.newestActive; vid++) {
          const activation = facts.activations.get(vid);
          if (activation === undefined || through <= activation.through) continue;
          violated(
            `${node.id} commits ${through} in view ${view.vid}, while view ${vid} is active since ${activation.through}`,
          );
        }
      },
      moved(node, core) {
        if (core.activeVid === undefined || core.activeVid >= facts.newestActive || core.role !== "primary") return;
        // The entry at this node's commit index must be the one that the newer view began with.
        const entry = entryIn(core, core.commit);
        const committed = facts.committed(core.commit);
        if (entry !== undefined && committed !== undefined && entry.vid !== committed.entry.vid)
          violated(
            `${node.id} has committed ${entry.vid}.${core.commit} in view ${core.activeVid}, and view ${facts.newestActive} is active with another entry there`,
          );
      },
      decidesToSend(node, core, to, message) {
        // A node that knows a newer view must not acknowledge in an older one, which could otherwise keep committing.
        if (message.type === "invoked" && message.vid < (core.view?.vid ?? 0))
          violated(`${node.id} acknowledges view ${message.vid} to ${to}, and knows view ${core.view?.vid}`);
      },
    };
  },
};
