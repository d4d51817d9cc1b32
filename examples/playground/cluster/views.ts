/**
 * The history of the views, and of the ballots that chose them. A node stores each promise and each accepted value
 * before it answers, so the nodes' records show all of Paxos but its refusals.
 * @module
 */
import type { Ballot, StorageRecord, View } from "viewstamp/kernel";
import type { Node } from "./node.ts";
import type { Message } from "./wire.ts";

/** A proposed view, and what its author knew when it built that view. */
export interface Proposal {
  readonly view: View;
  readonly author: string;
  readonly suspicions: ReadonlyMap<string, string>;
  /** The nodes whose promise the author had, itself included. */
  readonly promised: ReadonlySet<string>;
  readonly isRestartedPrimary: boolean;
}

export interface Refusal {
  readonly id: string;
  /** `repeatedPrepare`: the acceptor had promised, and the proposer sent its `prepare` again. */
  readonly message: "prepare" | "repeatedPrepare" | "accept";
  readonly reason: "hearsPrimary" | "higherBallot";
}

export interface BallotRecord {
  readonly ballot: Ballot;
  readonly promised: Set<string>;
  readonly accepted: Set<string>;
  /** The promises that have reached the proposer. */
  readonly heard: Set<string>;
  /** The acceptors that `accept` has reached. */
  readonly askedToAccept: Set<string>;
  /** By acceptor and message. */
  readonly refusals: Map<string, Refusal>;
  /** Whether a promise reported a value, which the ballot must then propose. */
  adopts: boolean;
  /** An adopted proposal is the same object as in the ballot that first made it. */
  proposal: Proposal | undefined;
}

/** One instance of Paxos, which chooses the view `vid`. */
export interface Instance {
  readonly vid: number;
  readonly previous: View | undefined;
  /** In the order in which they began. */
  readonly ballots: BallotRecord[];
  /** How many abandoned ballots are no longer kept. */
  omitted: number;
  decided: View | undefined;
  /** View 1 is made without a ballot. */
  winner: BallotRecord | undefined;
}

const KEPT = { instances: 8, ballots: 8 };

export const compareBallots = (one: Ballot, other: Ballot): number =>
  one.round - other.round || one.node.localeCompare(other.node);

export class ViewHistory {
  /** Newest first. Only the first can be undecided. */
  instances: readonly Instance[] = [];
  newest: View | undefined;

  instance(vid: number): Instance | undefined {
    return this.instances.find((instance) => instance.vid === vid);
  }

  stored(record: StorageRecord, node: Node): void {
    if (record.kind === "promised") this.#promised(record.instance, record.ballot, node.id);
    if (record.kind === "accepted")
      this.#accepted(record.instance, record.accepted.ballot, record.accepted.value, node);
    if (record.kind === "view" && record.view.vid > (this.newest?.vid ?? 0)) this.#decided(record.view, node.id);
  }

  adopts(node: Node): void {
    const own = this.instance(node.view!.vid + 1)?.ballots.findLast(({ ballot }) => ballot.node === node.id);
    if (own !== undefined) own.adopts = true;
  }

  /** A refusal does not name its message. An acceptor that refuses for a higher ballot also refuses all later ones. */
  sent(message: Message, id: string): void {
    if (message.type !== "refused") return;
    const record = this.#find(message.instance, message.ballot);
    if (record === undefined) return;
    const prepare = record.promised.has(id) ? "repeatedPrepare" : "prepare";
    const refused = !message.sticky && record.askedToAccept.has(id) ? "accept" : prepare;
    const reason = message.sticky ? "hearsPrimary" : "higherBallot";
    record.refusals.set(`${id} ${refused}`, { id, message: refused, reason });
  }

  arrived(message: Message, from: string, to: string): void {
    if (message.type === "promise") this.#find(message.instance, message.ballot)?.heard.add(from);
    if (message.type === "accept") this.#find(message.instance, message.ballot)?.askedToAccept.add(to);
  }

  /** A ballot begins with its proposer's own promise. */
  #promised(vid: number, ballot: Ballot, id: string): void {
    const instance = id === ballot.node ? this.#open(vid) : undefined;
    if (instance !== undefined) {
      const votes = { promised: new Set<string>(), accepted: new Set<string>(), refusals: new Map() };
      const arrivals = { heard: new Set([id]), askedToAccept: new Set<string>() };
      instance.ballots.push({ ballot, ...votes, ...arrivals, adopts: false, proposal: undefined });
      if (instance.ballots.length > KEPT.ballots) dropAbandoned(instance);
    }
    this.#find(vid, ballot)?.promised.add(id);
  }

  /** The proposer is the first to accept its ballot's value. */
  #accepted(vid: number, ballot: Ballot, view: View, node: Node): void {
    const record = this.#find(vid, ballot);
    if (record === undefined) return;
    record.accepted.add(node.id);
    if (record.adopts) record.proposal ??= this.#reported(record, view);
    const { id: author, suspicions, isRestartedPrimary } = node;
    record.proposal ??= {
      view,
      author,
      suspicions: new Map(suspicions),
      promised: new Set(record.heard),
      isRestartedPrimary,
    };
  }

  /** Of the lower ballots with this value that a promising node has accepted, the proposal of the highest. */
  #reported({ ballot, promised }: BallotRecord, view: View): Proposal | undefined {
    return this.instance(view.vid)!
      .ballots.filter((other) => compareBallots(other.ballot, ballot) < 0 && !other.accepted.isDisjointFrom(promised))
      .sort((one, other) => compareBallots(one.ballot, other.ballot))
      .findLast(({ proposal }) => isSameView(proposal!.view, view))?.proposal;
  }

  /** The proposer is the first to store a decided view. */
  #decided(view: View, id: string): void {
    const instance = this.#open(view.vid)!;
    instance.decided = view;
    instance.winner = instance.ballots.findLast(({ ballot, proposal }) => ballot.node === id && proposal !== undefined);
    this.newest = view;
  }

  /** `undefined` for an instance that is too old to be kept. */
  #open(vid: number): Instance | undefined {
    if (vid > (this.instances[0]?.vid ?? 0)) {
      const instance = { vid, previous: this.newest, ballots: [], omitted: 0, decided: undefined, winner: undefined };
      this.instances = [instance, ...this.instances].slice(0, KEPT.instances);
    }
    return this.instance(vid);
  }

  #find(vid: number, ballot: Ballot): BallotRecord | undefined {
    return this.instance(vid)?.ballots.find((record) => compareBallots(record.ballot, ballot) === 0);
  }
}

/** Drops the oldest ballot that proposed nothing, and that its proposer has replaced. */
function dropAbandoned(instance: Instance): void {
  const { ballots } = instance;
  const at = ballots.findIndex(
    (one) => one.proposal === undefined && one !== ballots.findLast(({ ballot }) => ballot.node === one.ballot.node),
  );
  if (at >= 0) instance.omitted += ballots.splice(at, 1).length;
}

export const membersOf = (view: View): string[] => view.members.map(({ id }) => id);

const isSameView = (one: View, other: View): boolean =>
  one.primary === other.primary && membersOf(one).join() === membersOf(other).join();
