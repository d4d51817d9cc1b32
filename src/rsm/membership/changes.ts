/**
 * An operator's changes of membership, one at a time: answered once a view with the change is decided.
 * @module
 */
import type { MembershipChange } from "../../config/next-view.ts";
import type { ClientMessage } from "../../protocol/client-messages.ts";
import { findById, type NodeId, type View } from "../../protocol/view.ts";
import type { Context } from "../context.ts";

type Change = Extract<ClientMessage, { type: "change" }>;

/** Each frame with the view has them all. */
const MOST_INVITED = 100;
const MOST_BARRED = 1000;

/** On an empty directory such a node would begin a cluster of its own, beside that of the nodes which were added. */
const ALONE =
  "the primary was started with only itself in its cluster list; restart it with the full list, and start the new nodes on empty directories";

interface Pending {
  readonly client: number;
  readonly xid: number;
  readonly change: MembershipChange;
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
    // Until that is known, neither is whether this one is done already.
    const doubt = this.#doubt(now);
    if (doubt !== undefined) return this.#node.output.decline(client, message.xid, "BUSY", doubt);
    if (isDone(view, change)) {
      output.answer(client, { type: "changed", xid: message.xid, vid: view.vid }, config.viewWrite);
      return;
    }
    const fault =
      (change.action === "add" && config.addresses.isAlone ? ALONE : faultOf(view, change, options.minCopies)) ??
      this.#faultOfRest(view, change, now);
    if (fault !== undefined) return this.#node.output.decline(client, message.xid, "INVALID", fault);
    this.#pending = { client, xid: message.xid, change, since: now };
    config.change(change, now);
  }

  onView(view: View): void {
    const pending = this.#pending;
    if (pending === undefined) return;
    this.#pending = undefined;
    if (isDone(view, pending.change)) {
      this.#node.output.answer(
        pending.client,
        { type: "changed", xid: pending.xid, vid: view.vid },
        this.#node.config.viewWrite,
      );
    } else {
      this.#node.output.decline(pending.client, pending.xid, "BUSY", "another view was decided first");
    }
  }

  tick(now: number): void {
    const pending = this.#pending;
    if (pending === undefined || now - pending.since < 4 * this.#node.options.suspectMs) return;
    this.#pending = undefined;
    this.#node.config.cancelChange(now);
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

  /** Why there may be a newer view, or soon, with or without the change that is asked for. */
  #doubt(now: number): string | undefined {
    const { config } = this.#node;
    if (this.#pending !== undefined) return "another membership change is in progress";
    if (config.acceptor.accepted !== undefined) {
      // Whoever has proposed it may have given up.
      config.runInstance();
      return "a view change is in progress";
    }
    return config.suspicions.hearsMajority(now) ? undefined : "the primary cannot reach a majority of the nodes";
  }

  /** The view without the node could be decided with its vote, and be the last one: without it nobody could let it back. */
  #faultOfRest({ acceptors }: View, { action, id }: MembershipChange, now: number): string | undefined {
    const { suspicions } = this.#node.config;
    const rest = acceptors.filter((acceptor) => acceptor.id !== id);
    if (action !== "remove" || suspicions.hearsMajorityOf(rest, now)) return undefined;
    const silent = rest.filter((acceptor) => !suspicions.hears(acceptor, now)).map((acceptor) => acceptor.id);
    return `without ${id} a majority of the remaining nodes would not be up; first start or remove ${silent.join(" ")}`;
  }
}

function changeOf({ action, id, url }: Change): MembershipChange {
  return action === "add" ? { action, id, url } : { action, id };
}

function isDone(view: View, change: MembershipChange): boolean {
  const part = findById(view.acceptors, change.id);
  switch (change.action) {
    case "add":
      return (part ?? findById(view.invited, change.id))?.url === change.url;
    case "remove":
      return part === undefined && view.barred.includes(change.id);
    case "lift":
      return !view.barred.includes(change.id);
  }
}

function faultOf(view: View, change: MembershipChange, minCopies: number): string | undefined {
  const { invited, barred } = view;
  if (change.action === "add" && invited.length >= MOST_INVITED && findById(invited, change.id) === undefined)
    return `${MOST_INVITED} nodes were added and have not joined; remove the ones that never will`;
  if (change.action === "remove" && barred.length >= MOST_BARRED)
    return `${MOST_BARRED} removed nodes are barred from joining; run "viewstamp members lift" for the ones that will never return`;
  if (change.action === "add" && view.barred.includes(change.id))
    return `${change.id} was removed; run "viewstamp members lift ${change.id}" first`;
  if (change.action === "add") return faultOfAddress(view, change);
  if (change.action !== "remove") return undefined;
  const left = view.members.filter((member) => member.id !== change.id).length;
  return left < minCopies
    ? `without ${change.id} there would be fewer than ${minCopies} replicas (minCopies)`
    : undefined;
}

/** Two processes under one id, or two nodes at one address, are a mistake. */
function faultOfAddress({ acceptors, invited }: View, { id, url }: { id: NodeId; url: string }): string | undefined {
  const part = findById(acceptors, id);
  if (part !== undefined) return `${id} belongs to the cluster already, at ${part.url}: choose another id`;
  const other = [...acceptors, ...invited].find((one) => one.url === url && one.id !== id);
  return other === undefined ? undefined : `${url} is the address of ${other.id}`;
}
