/**
 * Handles an operator's membership changes and moves of the primary, one at a time. Each is answered once a view with
 * the change is decided.
 * @module
 */
import { minMembers, type OperatorChange, type SizeOptions } from "../../config/next-view.ts";
import { timeout } from "../../config/timeouts.ts";
import type { ClientMessage } from "../../protocol/client-messages.ts";
import { findById, type NodeId, type View } from "../../protocol/view.ts";
import type { Context } from "../context.ts";

type Change = Extract<ClientMessage, { type: "change" }>;

/** These lists are bounded, because every message that carries a view contains them. */
const MAX_INVITED = 100;
const MAX_BARRED = 1000;

/** If a node that lists only itself lost its data, it would bootstrap a second cluster beside the added nodes. */
const ALONE =
  "the primary was started with only itself in its cluster list; restart it with the full list, and start the new nodes on empty directories";

interface Pending {
  readonly client: number;
  readonly xid: number;
  readonly change: OperatorChange;
  readonly since: number;
}

export class MembershipChanges {
  readonly #node: Context;
  #pending: Pending | undefined;

  constructor(node: Context) {
    this.#node = node;
  }

  onChange(client: number, message: Change, now: number): void {
    const { config, output, options } = this.#node;
    const view = config.view as View;
    const change = changeOf(message);
    // Check this first, because an outdated view cannot even prove that the change is already done.
    const uncertainty = this.#whyUncertain(now);
    if (uncertainty !== undefined) return output.decline(client, message.xid, "BUSY", uncertainty);
    if (isDone(view, change)) {
      output.answer(client, { type: "changed", xid: message.xid, vid: view.vid }, config.viewWrite);
      return;
    }
    const awaited = this.#awaitedLearners(view, change, now);
    if (awaited.length > 0) {
      config.paces.forgive();
      const text = `without ${change.id} too few members would remain; waiting for ${awaited.join(" ")} to rejoin`;
      return output.decline(client, message.xid, "BUSY", text);
    }
    const problem =
      (change.action === "add" && config.addresses.isAlone ? ALONE : changeProblem(view, change, options)) ??
      this.#successorProblem(view, change, now) ??
      this.#majorityProblem(view, change, now);
    if (problem !== undefined) return output.decline(client, message.xid, "INVALID", problem);
    this.#pending = { client, xid: message.xid, change, since: now };
    config.campaigns.change(change, now);
  }

  onView(view: View): void {
    const pending = this.#pending;
    if (pending === undefined) return;
    this.#pending = undefined;
    const { config, output } = this.#node;
    const { client, xid, change } = pending;
    if (isDone(view, change)) output.answer(client, { type: "changed", xid, vid: view.vid }, config.viewWrite);
    else output.decline(client, xid, "BUSY", "another view was decided first");
  }

  tick(now: number): void {
    const pending = this.#pending;
    if (pending === undefined || now - pending.since < timeout(this.#node.options, "operatorChange")) return;
    this.#pending = undefined;
    this.#node.config.campaigns.cancelChange(now);
    this.#node.output.decline(
      pending.client,
      pending.xid,
      "BUSY",
      "no view with this change was decided in time",
      true,
    );
  }

  clientGone(client: number): void {
    if (this.#pending?.client === client) this.#pending = { ...this.#pending, client: -1 };
  }

  /** Why this view may be outdated or about to be replaced; `undefined` if it is current. */
  #whyUncertain(now: number): string | undefined {
    const { config } = this.#node;
    if (this.#pending !== undefined) return "another membership change is in progress";
    if (config.acceptor.accepted !== undefined) {
      // The proposer may have given up, so this node finishes the Paxos instance.
      config.campaigns.runInstance();
      return "a view change is in progress";
    }
    return config.suspicions.reachesMajority(now) ? undefined : "the primary cannot reach a majority of the nodes";
  }

  /**
   * Returns the live learners that must be admitted before this removal leaves enough members. The client retries until
   * then. Slow learners count too; otherwise a cluster could never move to distant hosts.
   */
  #awaitedLearners(view: View, { action, id }: OperatorChange, now: number): NodeId[] {
    if (action !== "remove") return [];
    const { config, options } = this.#node;
    const missing = minMembersWithout(view, id, options) - view.members.filter((member) => member.id !== id).length;
    const learners = view.acceptors.filter(
      (node) => node.id !== id && !config.isMember(node) && config.suspicions.isInContact(node, now),
    );
    return missing > 0 && learners.length >= missing ? learners.map((node) => node.id) : [];
  }

  #successorProblem({ members }: View, { action, id }: OperatorChange, now: number): string | undefined {
    if (action !== "primary") return undefined;
    const member = findById(members, id);
    if (member === undefined) return `${id} is not a member; choose one of ${members.map((one) => one.id).join(" ")}`;
    const { suspicions, paces } = this.#node.config;
    const reason = suspicions.reason(member, now) ?? (paces.of(member).slow && "it is slow");
    return reason && `${id} cannot take over: ${reason}`;
  }

  /**
   * Refuses a removal that leaves no live majority. The removed node's own vote could decide that view, and no later
   * view could follow.
   */
  #majorityProblem({ acceptors }: View, { action, id }: OperatorChange, now: number): string | undefined {
    const { suspicions } = this.#node.config;
    const rest = acceptors.filter((acceptor) => acceptor.id !== id);
    if (action !== "remove" || suspicions.reachesMajorityOf(rest, now)) return undefined;
    const silent = rest.filter((acceptor) => !suspicions.isInContact(acceptor, now)).map((acceptor) => acceptor.id);
    return `without ${id} a majority of the remaining nodes would not be up; first start or remove ${silent.join(" ")}`;
  }
}

function changeOf({ action, id, url }: Change): OperatorChange {
  return action === "add" ? { action, id, url } : { action, id };
}

function isDone(view: View, change: OperatorChange): boolean {
  const part = findById(view.acceptors, change.id);
  switch (change.action) {
    case "add":
      return (part ?? findById(view.invited, change.id))?.url === change.url;
    case "remove":
      return part === undefined && view.barred.includes(change.id);
    case "lift":
      return !view.barred.includes(change.id);
    case "primary":
      return view.primary === change.id;
  }
}

function changeProblem(view: View, change: OperatorChange, options: SizeOptions): string | undefined {
  const { invited, barred } = view;
  if (change.action === "add" && invited.length >= MAX_INVITED && findById(invited, change.id) === undefined)
    return `${MAX_INVITED} nodes were added and have not joined; remove the ones that never will`;
  if (change.action === "remove" && barred.length >= MAX_BARRED)
    return `${MAX_BARRED} removed nodes are barred from joining; run "viewstamp members lift" for the ones that will never return`;
  if (change.action === "add" && view.barred.includes(change.id))
    return `${change.id} was removed; run "viewstamp members lift ${change.id}" first`;
  if (change.action === "add") return addressProblem(view, change);
  if (change.action !== "remove") return undefined;
  const left = view.members.filter((member) => member.id !== change.id).length;
  if (left < options.minCopies)
    return `without ${change.id} there would be fewer than ${options.minCopies} replicas (minCopies)`;
  return left < minMembersWithout(view, change.id, options)
    ? `without ${change.id} the members would not be a majority of the nodes; first start or remove the nodes that are down`
    : undefined;
}

/**
 * The fewest members that the removal of a node may leave. A view that is already below a majority may keep its size.
 */
function minMembersWithout({ acceptors, members }: View, id: NodeId, options: SizeOptions): number {
  const remaining = acceptors.filter((acceptor) => acceptor.id !== id).length;
  return Math.max(options.minCopies, Math.min(minMembers(options, remaining), members.length));
}

/** Refuses an id or an address that is already in use. */
function addressProblem({ acceptors, invited }: View, { id, url }: { id: NodeId; url: string }): string | undefined {
  const part = findById(acceptors, id);
  if (part !== undefined) return `${id} belongs to the cluster already, at ${part.url}: choose another id`;
  const other = [...acceptors, ...invited].find((one) => one.url === url && one.id !== id);
  return other === undefined ? undefined : `${url} is the address of ${other.id}`;
}
