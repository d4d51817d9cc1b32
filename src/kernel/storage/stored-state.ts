/**
 * Rebuilds a node's stored state by applying the log's records one by one. This file thus defines what each record
 * means. The state is the node's identity, view, Paxos votes and log. Log entries are collected only while the storage
 * opens. Afterwards only their positions are tracked, because each new segment begins with a summary of them.
 * @module
 */
import { compareBallots } from "../protocol/ballot.ts";
import type { Entry } from "../protocol/entry.ts";
import type { DurableState, SnapshotInfo } from "../protocol/storage.ts";
import type { Viewstamp } from "../protocol/view.ts";
import { LogShape } from "./log-shape.ts";
import type { Checkpoint, LogRecord, Metadata } from "./records.ts";

const NO_METADATA: Metadata = {
  identity: undefined,
  machines: undefined,
  view: undefined,
  promised: undefined,
  accepted: undefined,
  level: undefined,
  snapshot: undefined,
};

/** A segment that is no longer written. Its entries through `neededThrough` are still in the log. */
interface ClosedSegment {
  readonly number: number;
  readonly neededThrough: number;
}

/** True if the node is a member of its newest known view. If so, it has everything committed before that view. */
export function isOfMember({ identity, view }: Pick<Metadata, "identity" | "view">): boolean {
  return view?.members.some(({ incarnation }) => incarnation === identity?.incarnation) === true;
}

export class StoredState {
  #facts: Metadata;
  readonly #shape: LogShape;
  /** The entries after `#floor`; `undefined` once they are no longer collected. */
  #entries: Entry[] | undefined = [];
  #floor: number;
  #closed: readonly ClosedSegment[] = [];

  /** With a checkpoint, the entries up to the end of its log are in earlier segments, and are not loaded. */
  constructor(checkpoint?: Checkpoint) {
    this.#facts = checkpoint?.facts ?? NO_METADATA;
    this.#shape = new LogShape(checkpoint?.base, checkpoint?.spans);
    this.#floor = this.#shape.end.seqno;
  }

  get facts(): Metadata {
    return this.#facts;
  }

  get base(): Viewstamp {
    return this.#shape.base;
  }

  get end(): Viewstamp {
    return this.#shape.end;
  }

  checkpoint(number: number | undefined, previousBytes: number): Checkpoint {
    return { previousBytes, facts: this.#facts, base: this.#shape.base, spans: this.#shape.spans, number };
  }

  /** True if every entry after the base was in the replayed segments. */
  get isComplete(): boolean {
    return this.#floor === this.#shape.base.seqno;
  }

  /** Whether a snapshot at `at` replaces the whole log, because the log does not contain `at`. */
  isReplacedBy(at: Viewstamp): boolean {
    return at.seqno >= this.#shape.base.seqno && !this.#shape.contains(at);
  }

  /**
   * Whether the node has received state from its cluster, or is a member. Knowing a view is not enough, because a
   * non-member can learn the view too.
   */
  hasBegun(hasSnapshot: boolean): boolean {
    return hasSnapshot || this.#shape.end.seqno > 0 || isOfMember(this.#facts);
  }

  /** From now on entries are not collected, and only the shape of the log is tracked. */
  forgetEntries(): void {
    this.#entries = undefined;
  }

  /** @throws {Contradiction} if the record cannot follow those before it */
  apply(record: LogRecord): void {
    switch (record.kind) {
      case "identity":
        this.#learn({ identity: { incarnation: record.incarnation, clusterId: record.clusterId } });
        break;
      case "machines": {
        const { kind: _, ...machines } = record;
        this.#learn({ machines });
        break;
      }
      case "view":
        this.#learnView(record.view);
        break;
      case "promised":
        this.#promise(record);
        break;
      case "accepted":
        this.#learn({ accepted: { instance: record.instance, accepted: record.accepted } });
        this.#promise({ instance: record.instance, ballot: record.accepted.ballot });
        break;
      case "level":
        this.#learn({ level: { vid: record.vid, through: record.through } });
        break;
      case "append":
        for (const entry of record.entries) this.#append(entry);
        break;
      case "truncate":
        this.#truncate(record.seqno);
        break;
      case "base":
        this.#rebase(record.at);
        break;
      case "snapshot":
        this.#learn({ snapshot: record.note });
        break;
      case "seal":
        break;
    }
  }

  /** Called when later records go to a newer segment. */
  closeSegment(number: number): void {
    this.#closed = [...this.#closed, { number, neededThrough: this.#shape.end.seqno }];
  }

  /** The oldest closed segments that contain no needed entry. */
  get obsoleteSegments(): readonly number[] {
    const first = this.#closed.findIndex(({ neededThrough }) => neededThrough > this.#shape.base.seqno);
    const obsolete = first < 0 ? this.#closed : this.#closed.slice(0, first);
    return obsolete.map(({ number }) => number);
  }

  /** Stops tracking a closed segment, and returns the index of the segment's last entry. */
  forgetSegment(number: number): number {
    const neededThrough = this.#closed.find((one) => one.number === number)?.neededThrough ?? 0;
    this.#closed = this.#closed.filter((one) => one.number !== number);
    return neededThrough;
  }

  /** The result shares its list of entries with this object, because the list may be long. */
  durableState(snapshot: SnapshotInfo | undefined, quarantine: DurableState["setAside"]): DurableState {
    const { identity, machines, view, promised, accepted, level } = this.#facts;
    const instance = (view?.vid ?? 0) + 1;
    return {
      identity,
      machines,
      setAside: this.hasBegun(snapshot !== undefined) ? undefined : quarantine,
      view,
      promised: promised?.instance === instance ? promised.ballot : undefined,
      accepted: accepted?.instance === instance ? accepted.accepted : undefined,
      level,
      snapshot,
      base: this.#shape.base,
      entries: this.#entries ?? [],
    };
  }

  #learn(facts: Partial<Metadata>): void {
    this.#facts = { ...this.#facts, ...facts };
  }

  #learnView(view: NonNullable<Metadata["view"]>): void {
    const { promised, accepted, level } = this.#facts;
    this.#learn({
      view,
      promised: promised !== undefined && promised.instance > view.vid ? promised : undefined,
      accepted: accepted !== undefined && accepted.instance > view.vid ? accepted : undefined,
      level: level !== undefined && level.vid >= view.vid ? level : undefined,
    });
  }

  #promise({ instance, ballot }: NonNullable<Metadata["promised"]>): void {
    const { promised } = this.#facts;
    if (promised !== undefined) {
      if (promised.instance > instance) return;
      if (promised.instance === instance && compareBallots(promised.ballot, ballot) >= 0) return;
    }
    this.#learn({ promised: { instance, ballot } });
  }

  #append(entry: Entry): void {
    this.#shape.append(entry);
    this.#entries?.push(entry);
  }

  #truncate(seqno: number): void {
    this.#shape.truncate(seqno);
    this.#needOnly(seqno);
    if (seqno < this.#floor) this.#floor = seqno;
    if (this.#entries !== undefined) this.#entries.length = Math.min(this.#entries.length, seqno - this.#floor);
  }

  #rebase(at: Viewstamp): void {
    const contained = this.#shape.rebase(at);
    if (!contained) this.#needOnly(0);
    if (contained) this.#entries?.splice(0, Math.max(0, at.seqno - this.#floor));
    else this.#entries?.splice(0);
    this.#floor = contained ? Math.max(this.#floor, at.seqno) : at.seqno;
  }

  #needOnly(seqno: number): void {
    this.#closed = this.#closed.map(({ number, neededThrough }) => ({
      number,
      neededThrough: Math.min(neededThrough, seqno),
    }));
  }
}
