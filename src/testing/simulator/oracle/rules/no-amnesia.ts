/**
 * Rule 6: a node that has lost data does not count in a quorum.
 * @module
 */
import { includesIdentity, type View } from "../../../../kernel/protocol/view.ts";
import { identityKey } from "../disk-model.ts";
import type { Rule } from "../rule.ts";

export const noAmnesia: Rule = {
  number: 6,
  statement: "A quorum never counts two incarnations of one node, or a node that has lost its data.",
  watch(facts, violated) {
    return {
      chosen(view) {
        const twice = countedTwice(view);
        if (twice !== undefined) violated(`view ${view.vid} counts ${twice} twice`);
      },
      committed(node, view, _from, through) {
        for (const member of view.members) {
          const lostBecause = facts.dataOf.get(identityKey(member))?.lostBecause;
          if (lostBecause === undefined || facts.holdsCommitted(member, through)) continue;
          violated(
            `${node.id} commits ${through} and counts ${identityKey(member)}, which cannot have it: ${lostBecause}`,
          );
        }
      },
      writing(node, record) {
        if (record.kind !== "identity") return;
        const known = facts.dataOf.get(identityKey({ id: node.id, incarnation: record.incarnation }));
        if (known !== undefined && known !== node.data)
          violated(`${node.id} lost its data and goes on as its old incarnation ${record.incarnation}`);
      },
      sent(node, to, message) {
        const { type } = message;
        if (type !== "promise" && type !== "accepted" && type !== "invoked" && type !== "leveled") return;
        if (node.data.lostBecause !== undefined)
          violated(`${node.id} sent ${type} to ${to} from data that is not whole: ${node.data.lostBecause}`);
        if (type !== "promise" && type !== "accepted") return;
        const base = facts.chosen.get(message.instance - 1);
        const { identity } = node;
        if (base === undefined || (identity !== undefined && includesIdentity(base.acceptors, identity))) return;
        violated(`${node.id} sent ${type} to ${to}, and its incarnation is no acceptor of view ${base.vid}`);
      },
    };
  },
};

function countedTwice(view: View): string | undefined {
  for (const list of [view.members, view.acceptors]) {
    const ids = list.map(({ id }) => id);
    const twice = ids.find((id, i) => ids.indexOf(id) !== i);
    if (twice !== undefined) return twice;
  }
  const stray = view.members.find((member) => !includesIdentity(view.acceptors, member));
  return stray === undefined ? undefined : `${identityKey(stray)} as a member and not as an acceptor, or`;
}
