/**
 * What the page says of a view: its cause, the reason for its primary, and its ballots.
 * @module
 */
import type { View } from "viewstamp/kernel";
import type { Cluster } from "../cluster/cluster.ts";
import { MAJORITY } from "../cluster/settings.ts";
import {
  type BallotRecord,
  compareBallots,
  type Instance,
  membersOf,
  type Proposal,
  type Refusal,
} from "../cluster/views.ts";
import type { BallotCard, ViewCard } from "../protocol.ts";
import { ballotName, list, sentences } from "./words.ts";

const MESSAGES = { prepare: "prepare", repeatedPrepare: "a repeated prepare", accept: "accept" };
const REASONS = { hearsPrimary: "while in touch with the primary", higherBallot: "for a higher ballot" };

export function viewCard(cluster: Cluster, instance: Instance): ViewCard {
  const { vid, decided, previous, winner, omitted } = instance;
  const ballots = instance.ballots.map((record) => ballotCard(instance, record));
  if (decided === undefined) {
    const proposers = new Set(instance.ballots.map(({ ballot }) => ballot.node));
    return { vid, ballots, omitted, title: "not decided", text: `Ballots have come from ${list(proposers)}.` };
  }
  const { condition } = cluster.node(decided.primary);
  const isLeaderless = decided === cluster.views.newest && condition !== "running";
  const title = `${viewName(decided)}${isLeaderless ? ` (${condition})` : ""}`;
  if (previous === undefined) {
    const text = `All nodes were new, so node ${decided.primary} made this view without a ballot. The smallest id leads.`;
    return { vid, ballots, omitted, title, text };
  }
  const proposal = winner!.proposal!;
  const text = sentences(causeOf(proposal, previous), whyMembers(proposal, previous), whyPrimary(decided, previous));
  return { vid, ballots, omitted, title, text };
}

const viewName = (view: View): string => `${membersOf(view).join(" ")}, led by ${view.primary}`;

function causeOf({ view, author, suspicions, isRestartedPrimary }: Proposal, previous: View): string {
  const [before, after] = [new Set(membersOf(previous)), new Set(membersOf(view))];
  const admitted = after.difference(before);
  const silent = before.difference(after).difference(suspicions);
  const causes = sentences(
    isRestartedPrimary && `Node ${author} restarted, and a primary never resumes its view.`,
    ...[...suspicions].map(([id, reason]) => `Node ${author} suspected node ${id} (${reason}).`),
    silent.size > 0 && `No promise came in time from ${list(silent)}.`,
    admitted.size > 0 && `Node ${list(admitted)} had caught up as a learner, so node ${author} admitted it.`,
  );
  return causes || `An acceptor held an undecided value, so node ${author} ran a ballot to its end.`;
}

/** A suspicion only begins a ballot. The promises decide which members stay. */
function whyMembers({ view, suspicions, promised }: Proposal, previous: View): string {
  const [before, after] = [new Set(membersOf(previous)), new Set(membersOf(view))];
  const kept = before.intersection(after);
  const suspects = before.difference(after).intersection(suspicions);
  const dropsPrimary = suspects.delete(previous.primary);
  const [answered, silent] = [kept.intersection(promised), kept.difference(promised)];
  const despite = answered.isDisjointFrom(suspicions) ? "" : ", even if suspected";
  return sentences(
    dropsPrimary && "A suspected primary is left out.",
    suspects.size > 0 && `A ballot does not wait for a suspect's promise, which leaves out ${list(suspects)}.`,
    after.size > kept.size
      ? `The admission keeps ${list(kept)}.`
      : sentences(
          answered.size > 0 && `The members that promised in time stay${despite}: ${list(answered)}.`,
          silent.size > 0 && `A view needs ${MAJORITY} members, so it keeps ${list(silent)} without a promise.`,
        ),
  );
}

function whyPrimary(view: View, previous: View): string {
  if (view.primary === previous.primary) return `Node ${view.primary} is still a member, so it stays the primary.`;
  if (!membersOf(view).includes(previous.primary))
    return `Node ${view.primary} leads, because it has the smallest id of the members that remain.`;
  return `Fewer than ${MAJORITY} members would have remained, so all stay, and node ${view.primary} leads as the proposer.`;
}

function ballotCard(instance: Instance, record: BallotRecord): BallotCard {
  const { ballot, promised, accepted, refusals, proposal } = record;
  const refused = (message: Refusal["message"]): string[] => {
    const ofMessage = refusals.values().filter((refusal) => refusal.message === message);
    return [...Map.groupBy(ofMessage, ({ reason }) => reason)].map(
      ([reason, all]) => `Refused: ${MESSAGES[message]}, by ${list(all.map(({ id }) => id))}, ${REASONS[reason]}.`,
    );
  };
  const lines = [
    `Prepare: sent by ${ballot.node}.`,
    ...refused("prepare"),
    `Promised: ${list(promised)}.`,
    ...refused("repeatedPrepare"),
    ...(proposal === undefined ? [] : [valueLine(instance, record, proposal), `Accepted: ${list(accepted)}.`]),
    ...refused("accept"),
    `Outcome: ${outcomeOf(instance, record)}.`,
  ];
  return { name: ballotName(ballot), isWinner: record === instance.winner, lines };
}

function valueLine({ ballots }: Instance, record: BallotRecord, proposal: Proposal): string {
  const first = ballots.find((other) => other.proposal === proposal && !other.adopts) ?? record;
  const origin =
    first === record
      ? `No promise had reported a value, so node ${proposal.author} built this one.`
      : `Adopted from ballot ${ballotName(first.ballot)}, because a promise reported it.`;
  return `Value: ${viewName(proposal.view)}. ${origin}`;
}

function outcomeOf({ winner, ballots }: Instance, record: BallotRecord): string {
  const { ballot, promised, accepted } = record;
  const rival = ballots.find((other) => compareBallots(other.ballot, ballot) > 0 && other.promised.has(ballot.node));
  if (record === winner) return "a majority accepted, and the view was decided";
  if (accepted.size >= MAJORITY) return "a majority accepted, so the value is chosen";
  if (rival !== undefined) return `abandoned for the higher ballot ${ballotName(rival.ballot)}`;
  if (winner !== undefined) return `ballot ${ballotName(winner.ballot)} decided the view instead`;
  if (accepted.size > 0) return `${accepted.size} of the ${MAJORITY} acceptances that it needs`;
  return promised.size < MAJORITY ? `${promised.size} of the ${MAJORITY} promises that it needs` : "no value so far";
}
