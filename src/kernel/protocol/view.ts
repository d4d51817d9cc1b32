/**
 * Defines a *view*, which names the cluster's primary and backups, and a *viewstamp*, the position of a log entry
 * (docs/concepts.md). The ids of nodes and clusters are here too.
 * @module
 */

/** A node's name in its cluster. Names are ordered by UTF-16 code units. */
export type NodeId = string;

/** A random id of a node's data. A node that starts with empty storage gets a new incarnation. */
export type Incarnation = string;

/** A random id that a cluster gets when it is bootstrapped. Nodes of different clusters refuse each other. */
export type ClusterId = string;

/** Identifies a node. Two identities are the same only if both id and incarnation are equal. */
export interface Identity {
  /** The node's name, which stays the same when its data is replaced. */
  readonly id: NodeId;
  /** The id of the node's current data. */
  readonly incarnation: Incarnation;
}

/** One incarnation of a node and the address it advertises. */
export interface Member extends Identity {
  /** The address at which peers and clients reach the node. */
  readonly url: string;
}

/** A node that an operator has added but that has not joined yet. */
export interface Invitation {
  /** The name that the node must join with. */
  readonly id: NodeId;
  /** The address that the operator gave. */
  readonly url: string;
}

/** A configuration of the cluster, chosen by Paxos instance `vid`: members and primary. Lists are sorted by id. */
export interface View {
  /** The view's number, from 1 without gaps: the Paxos instance that chose it. */
  readonly vid: number;
  /** The replicas that log every request of this view. */
  readonly members: readonly Member[];
  /** The nodes whose majority chooses the next view. Members are always acceptors. */
  readonly acceptors: readonly Member[];
  /** Nodes that an operator has removed. They cannot join until they are added again. */
  readonly barred: readonly NodeId[];
  /**
   * Nodes that an operator has added, beyond those in the `cluster` option. The view lists them before they join,
   * because `members add` must survive a failover, and all nodes need their addresses.
   */
  readonly invited: readonly Invitation[];
  /** The member that orders the requests of this view. */
  readonly primary: NodeId;
}

/**
 * Identifies a log entry by its view and its log index. Two logs that contain the same viewstamp are identical up to
 * that entry.
 */
export interface Viewstamp {
  /** The view whose primary appended the entry; 0 before the first entry. */
  readonly vid: number;
  /** The log index, from 1 without gaps and across views; 0 before the first entry. */
  readonly seqno: number;
}

/** The position before the first entry. */
export const ORIGIN: Viewstamp = { vid: 0, seqno: 0 };

export function sameViewstamp(a: Viewstamp, b: Viewstamp): boolean {
  return a.vid === b.vid && a.seqno === b.seqno;
}

export function sameIdentity(a: Identity, b: Identity): boolean {
  return a.id === b.id && a.incarnation === b.incarnation;
}

/** The order of ids: by UTF-16 code units, the same on every engine. */
export function compareIds(a: NodeId, b: NodeId): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

export function sortById<T extends { readonly id: NodeId }>(list: readonly T[]): T[] {
  return [...list].sort((a, b) => compareIds(a.id, b.id));
}

export function findById<T extends { readonly id: NodeId }>(list: readonly T[], id: NodeId): T | undefined {
  return list.find((item) => item.id === id);
}

/** Whether exactly this incarnation is in the list. */
export function includesIdentity(list: readonly Identity[], identity: Identity): boolean {
  return list.some((item) => sameIdentity(item, identity));
}

/** The number of acceptors needed to choose the next view. */
export function quorumOf(view: View): number {
  return Math.floor(view.acceptors.length / 2) + 1;
}

/** The primary as a member; every decided view has it. */
export function primaryOf(view: View): Member {
  const member = findById(view.members, view.primary);
  if (member === undefined) throw new Error(`view ${view.vid} has no primary among its members`);
  return member;
}
