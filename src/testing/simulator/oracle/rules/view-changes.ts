/**
 * For rule 3: the three ways in which a view may follow another (shrink, takeover and admission;
 * docs/internals/view-change.md), and the changes that only operators may make.
 * @module
 */
import {
  compareIds,
  findById,
  includesIdentity,
  type Member,
  sameIdentity,
  type View,
} from "../../../../kernel/protocol/view.ts";
import { identityKey } from "../disk-model.ts";
import { type Facts, holdsChain, type NodeFacts } from "../facts.ts";
import type { Proposal } from "../observed.ts";

/** Checks a value that its proposer made instead of adopting it. */
export function faultOfChange(facts: Facts, proposer: NodeFacts, proposal: Proposal, base: View): string | undefined {
  const { value } = proposal;
  const self = proposer.identity;
  if (self === undefined || !includesIdentity(base.members, self)) return "and is no member of the one before";
  const other = faultOfAcceptors(value) ?? faultOfOperators(facts, value, base);
  if (other !== undefined) return other;
  const added = value.members.filter((member) => !includesIdentity(base.members, member));
  const removed = base.members.filter((member) => !includesIdentity(value.members, member));
  const [learner] = added;
  if (learner === undefined) return faultOfShrink(facts, proposer, proposal, base, removed);
  if (added.length > 1) return `with members ${ids(value.members)} after ${ids(base.members)}`;
  const shrunk = { ...proposal, value: { ...value, members: value.members.filter((member) => member !== learner) } };
  const fault = removed.length > 0 ? faultOfShrink(facts, proposer, shrunk, base, removed) : undefined;
  return fault ?? faultOfAdmission(facts, proposer, base, value, learner);
}

/** Every member is an acceptor in the same incarnation, and no removed node is an acceptor. */
function faultOfAcceptors({ members, acceptors, barred }: View): string | undefined {
  const other = members.find((member) => !includesIdentity(acceptors, member));
  if (other !== undefined) return `with the member ${identityKey(other)}, which is no acceptor`;
  const counted = acceptors.find(({ id }) => barred.includes(id));
  return counted === undefined ? undefined : `with ${counted.id}, which an operator has removed`;
}

/** Only operators remove and readmit nodes. An invitation ends only when the node joins or is removed. */
function faultOfOperators({ changesAsked }: Facts, value: View, base: View): string | undefined {
  const barred = value.barred.find((id) => !base.barred.includes(id) && !changesAsked.has(`remove ${id}`));
  if (barred !== undefined) return `that bars ${barred}, and no operator has asked for that`;
  const lifted = base.barred.find((id) => !value.barred.includes(id) && !changesAsked.has(`lift ${id}`));
  if (lifted !== undefined) return `that bars ${lifted} no more, and no operator has asked for that`;
  const lost = base.invited.find(
    ({ id }) =>
      findById(value.invited, id) === undefined &&
      findById(value.acceptors, id) === undefined &&
      !value.barred.includes(id),
  );
  return lost === undefined ? undefined : `without the invitation of ${lost.id}`;
}

function faultOfShrink(
  facts: Facts,
  proposer: NodeFacts,
  { instance, ballot, value }: Proposal,
  base: View,
  removed: readonly Member[],
): string | undefined {
  const isTakeover = removed.length === 0 && value.primary === proposer.id;
  const mayPassOn = proposer.hasMiscomputed || facts.changesAsked.has(`primary ${value.primary}`);
  const isPassedOn = removed.length === 0 && base.primary === proposer.id && mayPassOn;
  if (isTakeover || (isPassedOn && findById(value.members, value.primary) !== undefined)) return undefined;
  const heir =
    findById(value.members, base.primary)?.id ?? [...value.members].sort((a, b) => compareIds(a.id, b.id))[0]?.id;
  if (value.primary !== heir) return `with the primary ${value.primary} instead of ${heir}`;
  const promises = facts.promises(instance, ballot);
  const absent = value.members.find((member) => member.id !== proposer.id && !promises.has(identityKey(member)));
  return absent === undefined ? undefined : `with ${identityKey(absent)}, which has not answered phase 1`;
}

function faultOfAdmission(
  facts: Facts,
  proposer: NodeFacts,
  base: View,
  value: View,
  learner: Member,
): string | undefined {
  const self = proposer.identity;
  if (base.primary !== proposer.id) return `with ${learner.id}, and only ${base.primary} may admit`;
  if (value.primary !== base.primary) return `with another primary and ${learner.id}`;
  if (self !== undefined && sameIdentity(self, learner)) return "with itself";
  const other = findById(base.members, learner.id);
  if (other !== undefined) return `with ${identityKey(learner)} beside ${identityKey(other)}`;
  const { log } = proposer.data.written;
  const data = facts.dataOf.get(identityKey(learner));
  // The learner's promise ends when it knows a newer view. A proposer that was paused may propose after that.
  if (data !== undefined && data.durable.vid > base.vid) return undefined;
  const level = data?.durable.level;
  if (data === undefined || level === undefined || level.vid !== base.vid || level.through.seqno < log.end)
    return `with ${learner.id}, which has not promised to hold the log through ${log.end}`;
  return holdsChain(data.durable, log.end, log.chainAt(log.end))
    ? undefined
    : `with ${learner.id}, which does not hold the log through ${log.end}`;
}

function ids(members: readonly Member[]): string {
  return `{${members.map(identityKey).join(", ")}}`;
}
