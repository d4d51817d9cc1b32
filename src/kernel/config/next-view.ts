/**
 * Builds the view that a proposer puts forward after phase 1 of Paxos (docs/internals/view-change.md). The new view
 * drops members, changes the primary, or admits a *learner*, which is a node that has been catching up. In every case,
 * each of its members must have all committed entries.
 * @module
 */
import { assert } from "../protocol/errors.ts";
import type { CoreOptions } from "../protocol/options.ts";
import {
  compareIds,
  findById,
  type Invitation,
  includesIdentity,
  type Member,
  type NodeId,
  sameIdentity,
  sortById,
  type View,
} from "../protocol/view.ts";

/** An operator's membership change. It is applied as part of a `shrink` intent. */
export type MembershipChange =
  | { readonly action: "add"; readonly id: NodeId; readonly url: string }
  | { readonly action: "remove"; readonly id: NodeId }
  | { readonly action: "lift"; readonly id: NodeId };

export type OperatorChange = MembershipChange | { readonly action: "primary"; readonly id: NodeId };

export type Intent =
  /** Keep the members that answer phase 1, which may be all of them. */
  | { readonly kind: "shrink"; readonly change?: MembershipChange }
  /** Get any view decided, because some acceptor has accepted a value. */
  | { readonly kind: "finish" }
  /** Primary only: keep the members, and record the new incarnations of acceptors that have lost their data. */
  | { readonly kind: "renew" }
  /** A graceful stop: the members without this node. */
  | { readonly kind: "handOver" }
  /** Primary only: keep the members, and make another of them the primary. */
  | { readonly kind: "passOn"; readonly to: NodeId }
  /** Primary only: leave out these slow members. */
  | { readonly kind: "demote"; readonly ids: readonly NodeId[] }
  /** Primary only: make one learner a member, if possible in place of these suspected members. */
  | { readonly kind: "admit"; readonly learner: Member; readonly replaces?: readonly NodeId[] };

export type SizeOptions = Pick<CoreOptions, "minCopies" | "keepsMajority">;

/**
 * The fewest members that a shrink may leave in a view with this many acceptors. If the members are a majority, then
 * every majority of the acceptors contains a member, which can lead the next view.
 */
export function minMembers({ minCopies, keepsMajority }: SizeOptions, acceptors: number): number {
  return keepsMajority === true ? Math.max(minCopies, Math.floor(acceptors / 2) + 1) : minCopies;
}

export interface Situation {
  readonly view: View;
  readonly self: Member;
  readonly intent: Intent;
  /** The acceptors that have promised this ballot, and still have the incarnation that the view lists. */
  readonly responders: ReadonlySet<NodeId>;
  /** Members to leave out if possible, although they answer: they do not log entries, or they are shutting down. */
  readonly unfit: ReadonlySet<NodeId>;
  /** The new incarnations of acceptors that have restarted with different data, by id. */
  readonly returned: ReadonlyMap<NodeId, Member>;
  /** The address that each node advertised last. */
  readonly urls: ReadonlyMap<NodeId, string>;
  /** Acceptors that have been silent for `forgetAfterMs`. */
  readonly forgettable: readonly NodeId[];
  readonly options: SizeOptions;
  /** Whether this node is the view's primary and may append in it. */
  readonly leads: boolean;
}

/** The next view, or `undefined` if the intent cannot be met now. */
export function nextView(situation: Situation): View | undefined {
  const { intent, leads, returned } = situation;
  if (intent.kind === "admit") return admit(situation, intent.learner, intent.replaces ?? []);
  if (intent.kind === "passOn") return passOn(situation, intent.to);
  if (intent.kind === "renew") return leads && returned.size > 0 ? takeOver(situation) : undefined;
  return shrinkOrTakeOver(situation);
}

function admit(situation: Situation, learner: Member, replaces: readonly NodeId[]): View | undefined {
  const { view, self, responders, unfit, options } = situation;
  if (view.primary !== self.id || !situation.leads) return undefined;
  // An id cannot be admitted while another incarnation of it is a member. A shrink must remove it first.
  if (findById(view.members, learner.id) !== undefined || view.barred.includes(learner.id)) return undefined;
  const others = view.acceptors.filter((acceptor) => acceptor.id !== learner.id);
  // Drop the suspected members only if a shrink, counting the learner, would be allowed. Otherwise keep them all.
  const fit = view.members.filter(({ id }) => !replaces.includes(id) || (responders.has(id) && !unfit.has(id)));
  const canShrink =
    fit.length + 1 >= minMembers(options, others.length + 1) && fit.every(({ id }) => responders.has(id));
  const members = canShrink ? fit : view.members;
  return finish(situation, {
    members: [...members, learner],
    acceptors: [...replaceReturned(situation, others, members), learner],
    primary: view.primary,
    barred: view.barred,
    invited: view.invited.filter((invitation) => invitation.id !== learner.id),
  });
}

/** Safe for the same reason as `takeOver`. The successor must have answered phase 1, which shows that it is alive. */
function passOn(situation: Situation, primary: NodeId): View | undefined {
  const { view, responders } = situation;
  return responders.has(primary) ? finish(situation, { ...view, primary }) : undefined;
}

function shrinkOrTakeOver(situation: Situation): View | undefined {
  const members = shrunkMembers(situation);
  return members === undefined ? takeOver(situation) : shrink(situation, members);
}

function shrunkMembers(situation: Situation): readonly Member[] | undefined {
  const { view, responders, unfit, returned, options, intent, self } = situation;
  const removed = intent.kind === "shrink" && intent.change?.action === "remove" ? intent.change.id : undefined;
  const isCandidate = (member: Member): boolean =>
    responders.has(member.id) &&
    !returned.has(member.id) &&
    member.id !== removed &&
    !(intent.kind === "demote" && intent.ids.includes(member.id)) &&
    !(intent.kind === "handOver" && member.id === self.id);
  const remaining = view.members.filter((member) => isCandidate(member) && !unfit.has(member.id));
  const acceptors = view.acceptors.filter(({ id }) => id !== removed);
  if (remaining.length >= minMembers(options, acceptors.length)) return remaining;
  const candidates = view.members.filter(isCandidate);
  if (candidates.length === view.members.length) {
    // No member can be spared. Keep them all, unless the purpose was to remove an unfit member.
    const isRemoval = intent.kind === "shrink" && intent.change === undefined && unfit.size > 0;
    return isRemoval ? undefined : candidates;
  }
  const survivors = view.members.filter((member) => !returned.has(member.id));
  const onlyReturnedDropped = survivors.length < view.members.length && survivors.every(isCandidate);
  return onlyReturnedDropped && survivors.length > 0 ? survivors : undefined;
}

function shrink(situation: Situation, members: readonly Member[]): View | undefined {
  const { view, intent } = situation;
  const change = intent.kind === "shrink" ? intent.change : undefined;
  const primary = findById(members, view.primary)?.id ?? smallestId(members);
  const remaining = replaceReturned(situation, view.acceptors, []).filter(
    (acceptor) => change?.action !== "remove" || acceptor.id !== change.id,
  );
  const acceptors = forget(remaining, members, situation.forgettable);
  // The removed node's vote could decide a view whose remaining acceptors can never form a majority. So a majority of
  // the remaining acceptors must have promised.
  const promised = acceptors.filter(({ id }) => situation.responders.has(id));
  if (change?.action === "remove" && 2 * promised.length <= acceptors.length) return undefined;
  return finish(situation, { members, acceptors, primary, ...withChange(view, change) });
}

/**
 * Keeps all members and makes the proposer primary, for when a shrink would leave too few. This is safe without the
 * other members' answers: each has all committed entries, and the view cannot become active while any is missing.
 */
function takeOver(situation: Situation): View | undefined {
  const { view, self, intent, leads } = situation;
  const change = intent.kind === "shrink" ? intent.change : undefined;
  // An addition is allowed here, because the cluster may need the new node before it can serve again.
  const mayKeepAll =
    intent.kind === "finish" ||
    intent.kind === "renew" ||
    (intent.kind === "shrink" && (change === undefined ? !leads : change.action !== "remove"));
  if (!mayKeepAll) return undefined;
  return finish(situation, {
    members: view.members,
    acceptors: replaceReturned(situation, view.acceptors, view.members),
    primary: self.id,
    ...withChange(view, change),
  });
}

/** Replaces acceptors with their new incarnations, except those in `remaining`. */
function replaceReturned(
  situation: Situation,
  acceptors: readonly Member[],
  remaining: readonly Member[],
): readonly Member[] {
  return acceptors.map((acceptor) => {
    if (remaining.some((member) => sameIdentity(member, acceptor))) return acceptor;
    return situation.returned.get(acceptor.id) ?? acceptor;
  });
}

/**
 * The acceptors, with as many `silent` ones removed as possible. Members always stay, and the result must be an odd
 * number of at least three.
 */
export function forget(
  acceptors: readonly Member[],
  members: readonly Member[],
  silent: readonly NodeId[],
): readonly Member[] {
  const idle = acceptors.filter(({ id }) => silent.includes(id) && findById(members, id) === undefined);
  for (let count = idle.length; count > 0; count--) {
    const left = acceptors.length - count;
    if (left < 3 || left % 2 === 0) continue;
    const dropped = idle.slice(0, count);
    return acceptors.filter((acceptor) => !dropped.includes(acceptor));
  }
  return acceptors;
}

function withChange(view: View, change: MembershipChange | undefined): Pick<View, "barred" | "invited"> {
  const { barred, invited } = view;
  switch (change?.action) {
    case undefined:
      return { barred, invited };
    case "add": {
      const invitation: Invitation = { id: change.id, url: change.url };
      return { barred, invited: [...invited.filter((other) => other.id !== change.id), invitation] };
    }
    case "remove":
      return {
        barred: [...barred.filter((id) => id !== change.id), change.id],
        invited: invited.filter((other) => other.id !== change.id),
      };
    case "lift":
      return { barred: barred.filter((id) => id !== change.id), invited };
  }
}

function finish(situation: Situation, next: Omit<View, "vid">): View {
  const current = (member: Member): Member => {
    const url = situation.urls.get(member.id);
    const known = findById(situation.view.acceptors, member.id);
    if (url === undefined || known === undefined || !sameIdentity(known, member)) return member;
    return { ...member, url };
  };
  assert(findById(next.members, next.primary) !== undefined, "the primary is a member");
  assert(
    next.members.every((member) => includesIdentity(next.acceptors, member)),
    "every member is an acceptor",
  );
  assert(
    situation.intent.kind === "admit" ||
      next.members.every((member) => includesIdentity(situation.view.members, member)),
    "only an admission adds a member",
  );
  return {
    vid: situation.view.vid + 1,
    members: sortById(next.members).map(current),
    acceptors: sortById(next.acceptors).map(current),
    barred: [...next.barred].sort(compareIds),
    invited: sortById(next.invited),
    primary: next.primary,
  };
}

function smallestId(members: readonly Member[]): NodeId {
  return members.map((member) => member.id).sort(compareIds)[0] as NodeId;
}
