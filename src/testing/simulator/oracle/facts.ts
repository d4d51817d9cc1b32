/**
 * What the oracle has observed: each incarnation's disk, proposals and decided views, each view's primary, and the
 * committed entries.
 * @module
 */

import { type Ballot, compareBallots } from "../../../kernel/protocol/ballot.ts";
import type { Entry } from "../../../kernel/protocol/entry.ts";
import type { Promised } from "../../../kernel/protocol/messages.ts";
import type { CoreOptions } from "../../../kernel/protocol/options.ts";
import type { SnapshotInfo, StorageRecord } from "../../../kernel/protocol/storage.ts";
import { type Identity, type NodeId, quorumOf, type View, type Viewstamp } from "../../../kernel/protocol/view.ts";
import { Confirmations } from "./confirmations.ts";
import { DiskModel, identityKey, viewKey } from "./disk-model.ts";
import { chained, ORIGIN_CHAIN } from "./hashes.ts";
import type { ObservedCore, Position, Proposal } from "./observed.ts";
import type { Replay } from "./replay.ts";

/** The cluster's options that the rules depend on. */
export type ViewOptions = Pick<CoreOptions, "minCopies" | "keepsMajority" | "forgetAfterMs" | "guardsEdits">;

/** One data directory: what was written to it, and how much of that is durable. */
export class DataFacts {
  readonly durable: DiskModel = new DiskModel();
  readonly written: DiskModel = new DiskModel();
  /** The writes that are not durable yet, in order. */
  readonly pending: (readonly StorageRecord[])[] = [];
  /** The snapshots that are not durable yet. There can be two: the node's own, and one that it has received. */
  readonly pendingSnapshots: SnapshotInfo[] = [];
  /**
   * Set if a fault has destroyed some of the data. The node's votes and acknowledgements must not count from then on.
   */
  lostBecause: string | undefined;
}

/** One node, across its restarts. */
export class NodeFacts {
  readonly id: NodeId;
  data: DataFacts = new DataFacts();
  run = 0;
  alive = false;
  core: ObservedCore | undefined;
  /** The position after the current process's last step. */
  position: Position | undefined;
  /** A fault has changed one of this node's replies, and no snapshot has replaced its state since. */
  hasMiscomputed = false;
  #identity: Identity | undefined;

  constructor(id: NodeId) {
    this.id = id;
  }

  get identity(): Identity | undefined {
    const incarnation = this.data.written.identity?.incarnation;
    if (incarnation === undefined) return undefined;
    if (this.#identity?.incarnation !== incarnation) this.#identity = { id: this.id, incarnation };
    return this.#identity;
  }
}

export interface CommittedEntry {
  readonly entry: Entry;
  readonly chain: number;
  /** The view whose primary first committed this entry. */
  readonly inView: number;
}

/** A value under one ballot, and the acceptors that have durably accepted it. */
interface Accepts {
  readonly value: View;
  readonly by: Set<string>;
}

/** The process that leads a view. */
export interface Lead {
  readonly id: NodeId;
  readonly run: number;
  /** The end of its log when the view began. */
  readonly start: number;
}

export class Facts {
  readonly options: ViewOptions | undefined;

  /** True time, in milliseconds, if it is known. */
  readonly now: (() => number) | undefined;
  /** The oracle's own replica. It exists from the first commit on, if the oracle was given a machine. */
  replay: Replay | undefined;

  readonly confirmations: Confirmations = new Confirmations();
  readonly nodes: Map<NodeId, NodeFacts> = new Map();
  /** The data of every incarnation so far. */
  readonly dataOf: Map<string, DataFacts> = new Map();
  /** Chosen views by vid. */
  readonly chosen: Map<number, View> = new Map();
  newestChosen = 0;
  /** The lowest ballot known to have chosen an instance's value. */
  readonly chosenBallot: Map<number, Ballot> = new Map();
  /** The changes that an operator or a slow primary has asked for, as `action id`. */
  readonly changesAsked: Set<string> = new Set();
  /** For each view, the process that activated it and its commit index then. */
  readonly activations: Map<number, { readonly id: NodeId; readonly run: number; readonly through: number }> =
    new Map();
  newestActive = 0;
  /** For each view, the first process that sent a message as its primary. */
  readonly leads: Map<number, Lead> = new Map();
  /** By instance, in the order in which they were seen. */
  readonly proposals: Map<number, Proposal[]> = new Map();
  /** For each ballot: the acceptors that have sent a promise, and the ballot that each reported as accepted. */
  readonly #promises: Map<string, Map<string, Ballot | undefined>> = new Map();
  readonly #accepts: Map<string, Accepts> = new Map();
  readonly #committed: CommittedEntry[] = [];
  readonly chainOf: (at: Viewstamp) => number | undefined = (at) => this.chainAt(at.seqno);

  constructor(options?: ViewOptions, now?: () => number) {
    this.options = options;

    this.now = now;
  }

  node(id: NodeId): NodeFacts {
    let node = this.nodes.get(id);
    if (node === undefined) {
      node = new NodeFacts(id);
      this.nodes.set(id, node);
    }
    return node;
  }

  get committedThrough(): number {
    return this.#committed.length;
  }

  committed(seqno: number): CommittedEntry | undefined {
    return this.#committed[seqno - 1];
  }

  chainAt(seqno: number): number | undefined {
    return seqno === 0 ? ORIGIN_CHAIN : this.#committed[seqno - 1]?.chain;
  }

  commit(entry: Entry, inView: number): CommittedEntry {
    const before = this.chainAt(this.committedThrough) as number;
    const committed = { entry, chain: chained(before, entry), inView };
    this.#committed.push(committed);
    return committed;
  }

  /** Records a proposal. Returns it only if its ballot is new. */
  propose(instance: number, ballot: Ballot, value: View): Proposal | undefined {
    const proposals = this.proposals.getOrInsertComputed(instance, () => []);
    if (proposals.some((one) => compareBallots(one.ballot, ballot) === 0)) return undefined;
    const key = viewKey(value);
    const proposal = { instance, ballot, value, key, isNew: proposals.every((one) => one.key !== key) };
    proposals.push(proposal);
    return proposal;
  }

  /** An acceptor has sent a promise. */
  promised(node: NodeFacts, { instance, ballot, accepted }: Promised): void {
    const { identity } = node;
    if (identity !== undefined) this.#promisesOf(instance, ballot).set(identityKey(identity), accepted?.ballot);
  }

  /**
   * The acceptors that have promised a ballot, and what each reported as accepted. The proposer itself is not included.
   */
  promises(instance: number, ballot: Ballot): ReadonlyMap<string, Ballot | undefined> {
    return this.#promisesOf(instance, ballot);
  }

  /** Counts a durable accept. Returns the view if a majority has now accepted it. */
  accept(node: NodeFacts, instance: number, ballot: Ballot, value: View): View | undefined {
    const name = ballotName(instance, ballot);
    const accepts = this.#accepts.getOrInsertComputed(name, () => ({ value, by: new Set() }));
    const base = this.chosen.get(instance - 1);
    const { identity } = node;
    if (base === undefined || identity === undefined || node.data.lostBecause !== undefined) return undefined;
    const key = identityKey(identity);
    if (!base.acceptors.some((one) => identityKey(one) === key)) return undefined;
    accepts.by.add(key);
    if (accepts.by.size < quorumOf(base)) return undefined;
    const lowest = this.chosenBallot.get(instance);
    if (lowest === undefined || compareBallots(ballot, lowest) < 0) this.chosenBallot.set(instance, ballot);
    return accepts.value;
  }

  choose(view: View): void {
    this.chosen.set(view.vid, view);
    this.newestChosen = Math.max(this.newestChosen, view.vid);
  }

  /** Forgets a first view that was lost with its bootstrapping node's data. */
  forgetFirstView(): void {
    this.chosen.clear();
    this.newestChosen = 0;
    this.leads.clear();
    this.proposals.clear();
    this.#promises.clear();
    this.#accepts.clear();
  }

  /** A node has sent a message as the primary of `vid`. */
  lead(node: NodeFacts, vid: number, start: number): void {
    this.leads.getOrInsert(vid, { id: node.id, run: node.run, start });
  }

  /**
   * Whether this incarnation durably holds the committed entries through `seqno`, or did until a fault destroyed its
   * data.
   */
  holdsCommitted(source: Identity, seqno: number): boolean {
    const data = this.dataOf.get(identityKey(source));
    return data !== undefined && holdsChain(data.durable, seqno, this.chainAt(seqno));
  }

  /** The node that still leads this view. A restarted primary does not count. */
  leaderOf(vid: number): NodeFacts | undefined {
    const lead = this.leads.get(vid);
    const node = lead === undefined ? undefined : this.nodes.get(lead.id);
    return node?.alive && node.run === lead?.run && node.core?.view?.vid === vid ? node : undefined;
  }

  #promisesOf(instance: number, ballot: Ballot): Map<string, Ballot | undefined> {
    const name = ballotName(instance, ballot);
    return this.#promises.getOrInsertComputed(name, () => new Map());
  }
}

/** The entry at `seqno`, if the log holds it. */
export function entryIn({ log }: ObservedCore, seqno: number): Entry | undefined {
  return seqno > log.base.seqno && seqno <= log.end ? log.entry(seqno) : undefined;
}

export function ballotName(instance: number, ballot: Ballot): string {
  return `${instance}:${ballot.round}:${ballot.node}`;
}

/** Whether the disk's log through `seqno` has this hash chain. */
export function holdsChain(disk: DiskModel, seqno: number, chain: number | undefined): boolean {
  const { log } = disk;
  if (seqno < log.base.seqno) return true;
  return log.end >= seqno && log.chainAt(seqno) === chain;
}
