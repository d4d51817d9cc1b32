/**
 * Rule 15: the cluster recovers. `simulation.ts` checks that after the faults end. This file catches views that would
 * prevent a recovery when they are proposed, and measures growth.
 * @module
 */
import { findById, type Identity, includesIdentity, quorumOf, type View } from "../../../../kernel/protocol/view.ts";
import type { Facts } from "../facts.ts";
import type { ObservedCore, Proposal } from "../observed.ts";
import type { Rule } from "../rule.ts";

export const liveness: Rule = {
  number: 15,
  statement:
    "After the faults end, every live client finishes, replicas agree, and memory and timers stop growing. A writable view forms if a majority of acceptors is up and one of them has all committed entries. With the default minCopies, every majority has such a node.",
  watch(facts, violated) {
    return {
      proposed(node, proposal) {
        const base = facts.chosen.get(proposal.instance - 1);
        const fault = base === undefined || !proposal.isNew ? undefined : faultOfSize(facts, proposal, base);
        if (fault !== undefined) violated(`${node.id} proposes view ${proposal.instance} ${fault}`);
        const dead = base === undefined ? undefined : countedAgain(facts, proposal.value, base);
        if (dead !== undefined)
          violated(`${node.id} proposes view ${proposal.instance} with ${dead} in an incarnation that was replaced`);
      },
      committed(node, view, _from, through) {
        const min = facts.options?.minCopies ?? 1;
        if (view.members.length >= min) return;
        violated(`${node.id} commits ${through} on fewer than ${min} copies: the loss of one disk would be the end`);
      },
    };
  },
};

/** An acceptor whose incarnation an earlier view has already replaced, and which is not the node's current one. */
function countedAgain(facts: Facts, value: View, base: View): string | undefined {
  const isCounted = (view: View, acceptor: Identity): boolean => includesIdentity(view.acceptors, acceptor);
  const again = value.acceptors.find(
    (acceptor) =>
      findById(base.acceptors, acceptor.id) !== undefined &&
      facts.node(acceptor.id).identity?.incarnation !== acceptor.incarnation &&
      !isCounted(base, acceptor) &&
      [...facts.chosen.values()].some((view) => view.vid < base.vid && isCounted(view, acceptor)),
  );
  return again?.id;
}

/** Named figures that must not grow while the cluster is idle. */
export type Sizes = Readonly<Record<string, number>>;

/** The sizes of one node's state. */
export function sizesOf(core: ObservedCore): Sizes {
  return { entries: core.log.end - core.log.base.seqno, sessions: core.state.sessions.size, applied: core.applied };
}

/** Describes the sizes that have grown by more than their slack, or returns `undefined`. */
export function grown(before: Sizes, after: Sizes, slack: Sizes = {}): string | undefined {
  const names = Object.keys(after).filter((name) => (after[name] ?? 0) > (before[name] ?? 0) + (slack[name] ?? 0));
  if (names.length === 0) return undefined;
  const changes = names.map((name) => `${name} from ${before[name] ?? 0} to ${after[name]}`);
  return `something grows while nothing is asked: ${changes.join(", ")}`;
}

/**
 * A dropped member must stay an acceptor, so that its return helps. A view must keep enough members to survive one lost
 * disk.
 */
function faultOfSize(facts: Facts, { value }: Proposal, base: View): string | undefined {
  const { options } = facts;
  if (options === undefined) return undefined;
  const forgotten = base.acceptors.find(
    ({ id }) => findById(value.acceptors, id) === undefined && !value.barred.includes(id),
  );
  const left = value.acceptors.length;
  if (forgotten !== undefined && options.forgetAfterMs === undefined)
    return `without the acceptor ${forgotten.id}, which no operator has removed`;
  if (forgotten !== undefined && (left < 3 || left % 2 === 0))
    return `without the acceptor ${forgotten.id}, which leaves ${left}`;
  const min = Math.max(options.minCopies, options.keepsMajority === true ? quorumOf(value) : 0);
  if (value.members.length >= Math.min(min, base.members.length)) return undefined;
  const alive = base.members.find(
    (member) =>
      !includesIdentity(value.members, member) &&
      facts.nodes.get(member.id)?.identity?.incarnation === member.incarnation,
  );
  return alive === undefined ? undefined : `with fewer than ${min} copies, dropping ${alive.id}`;
}
