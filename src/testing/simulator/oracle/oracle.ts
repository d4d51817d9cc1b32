/**
 * Observes everything that the nodes of a run do, records it in `Facts`, and calls the rules' hooks.
 * @module
 */
import type { AcceptedValue } from "../../../kernel/protocol/ballot.ts";
import type { Entry } from "../../../kernel/protocol/entry.ts";
import type { MachineVersion, ReplicatedMachine } from "../../../kernel/protocol/machine.ts";
import { sameVersions, withoutSystem } from "../../../kernel/protocol/machine-versions.ts";
import type { PeerMessage } from "../../../kernel/protocol/messages.ts";
import type { DurableState, SnapshotInfo, StorageRecord } from "../../../kernel/protocol/storage.ts";
import type { NodeId, View, Viewstamp } from "../../../kernel/protocol/view.ts";
import type { CoreEvent, Effect } from "../../../kernel/rsm/events.ts";
import { type AppliedEntry, ReplicatedState } from "../../../kernel/rsm/state/state.ts";
import { identityKey, viewKey } from "./disk-model.ts";
import { DataFacts, entryIn, Facts, type NodeFacts, type ViewOptions } from "./facts.ts";
import { digestOf } from "./hashes.ts";
import { type Hooks, hooksOf } from "./hooks.ts";
import type { ObservedCore, ObservedState } from "./observed.ts";
import { follow, recoveryOf } from "./recovery.ts";
import { Replay } from "./replay.ts";
import type { Rule } from "./rule.ts";
import { RULES } from "./rules.ts";

/** A rule that was broken. */
export interface Violation {
  readonly rule: number;
  readonly statement: string;
  readonly text: string;
}

/** Checks that need an omitted option are skipped. */
export interface OracleOptions {
  /** Defaults to `RULES`. */
  readonly rules?: readonly Rule[];
  /** Creates a machine like the nodes'. The oracle executes the committed entries on it and compares. */
  readonly machine?: () => ReplicatedMachine;
  /** The options that all nodes share. */
  readonly options?: ViewOptions;

  /** True time, in milliseconds. */
  readonly now?: () => number;
}

/** A backup as the operator received it. */
export interface CopiedBytes {
  readonly at: Viewstamp;
  readonly machines: readonly MachineVersion[];
  readonly chunks: readonly Uint8Array[];
}

export class Oracle {
  /** How long after the world's present the step under review began, because earlier steps of its event took time. */
  leadMs = 0;
  readonly facts: Facts;
  readonly #hooks: Hooks;
  readonly #found: (violation: Violation) => void;
  readonly #rules: readonly Rule[];
  readonly #machine: (() => ReplicatedMachine) | undefined;

  constructor(found: (violation: Violation) => void, options: OracleOptions = {}) {
    const { rules = RULES, machine, now } = options;
    this.#found = found;
    this.#rules = rules;
    this.#machine = machine;
    this.facts = new Facts(options.options, now && (() => now() + this.leadMs));
    this.#hooks = hooksOf(rules.map((rule) => rule.watch(this.facts, (text) => this.violated(rule.number, text))));
  }

  /** Reports a violation. Workloads call this too. */
  violated(number: number, text: string): void {
    const statement = this.#rules.find((rule) => rule.number === number)?.statement ?? "";
    this.#found({ rule: number, statement, text });
  }

  /** Queries the state after all committed entries. */
  ask(machine: string, query: string, input: unknown): unknown {
    return this.#replay()?.ask(machine, query, input);
  }

  started(id: NodeId, run: number): void {
    const node = this.facts.node(id);
    node.run = run;
    node.alive = true;
    node.core = undefined;
    node.position = undefined;
    for (const hook of this.#hooks.started) hook(node);
  }

  died(id: NodeId): void {
    const node = this.facts.node(id);
    node.alive = false;
    node.core = undefined;
  }

  recovered(id: NodeId, state: DurableState): void {
    const node = this.facts.node(id);
    const recovery = recoveryOf(this.facts, node, state);
    for (const hook of this.#hooks.recovering) hook(node, state, recovery);
    follow(node, recovery);
    this.#learnIdentity(node);
    for (const hook of this.#hooks.recovered) hook(node, state);
    // A write that never completed may still have reached the disk.
    const { view, accepted } = state;
    if (view !== undefined) this.#viewDurable(view);
    if (accepted !== undefined) this.#accepted(node, (view?.vid ?? 0) + 1, accepted);
  }

  written(id: NodeId, records: readonly StorageRecord[]): void {
    const node = this.facts.node(id);
    for (const record of records) {
      for (const hook of this.#hooks.writing) hook(node, record);
      if (record.kind === "accepted") this.#proposed(record.instance, record.accepted);
      node.data.written.apply(record, this.facts.chainOf);
      if (record.kind === "identity") this.#learnIdentity(node);
    }
    node.data.pending.push(records);
  }

  durable(id: NodeId): void {
    const node = this.facts.node(id);
    const records = node.data.pending.shift();
    if (records === undefined) throw new Error("a write is done that nobody began");
    for (const record of records) node.data.durable.apply(record, this.facts.chainOf);
    for (const hook of this.#hooks.durable) hook(node, records);
    for (const record of records) {
      if (record.kind === "view") this.#viewDurable(record.view);
      if (record.kind === "accepted") this.#accepted(node, record.instance, record.accepted);
    }
  }

  /** The storage has received all chunks of a snapshot. `digest` is their hash. */
  snapshotBegun(id: NodeId, snapshot: SnapshotInfo, digest?: number): void {
    const node = this.facts.node(id);
    node.data.pendingSnapshots.push(snapshot);
    for (const hook of this.#hooks.snapshot) hook(node, snapshot, digest);
  }

  snapshotDurable(id: NodeId, snapshot: SnapshotInfo): void {
    const { data } = this.facts.node(id);
    data.pendingSnapshots.splice(0, data.pendingSnapshots.indexOf(snapshot) + 1);
    data.durable.installed(snapshot, this.facts.chainOf);
    data.written.installed(snapshot, this.facts.chainOf);
  }

  /** The node's data has been replaced, by a fault or by a quarantine. */
  newData(id: NodeId, data: DataFacts, reason: string): void {
    const node = this.facts.node(id);
    node.data.lostBecause ??= reason;
    node.data = data;
    this.#giveUpFirstView();
  }

  /** A running node quarantines its data because the data is incomplete. */
  quarantined(id: NodeId, reason: string): void {
    for (const hook of this.#hooks.quarantining) hook(this.facts.node(id), reason);
    this.newData(id, new DataFacts(), `set aside: ${reason}`);
  }

  /** A core has taken a step; its effects are performed next. */
  stepped(id: NodeId, core: ObservedCore, event: CoreEvent, effects: readonly Effect[]): void {
    const node = this.facts.node(id);
    node.core = core;
    if (event.type === "client" && event.message.type === "change")
      this.facts.changesAsked.add(`${event.message.action} ${event.message.id}`);
    for (const effect of effects)
      if (effect.type === "send" && effect.message.type === "slow") this.facts.changesAsked.add(`primary ${effect.to}`);
    if (event.type === "client") for (const hook of this.#hooks.asked) hook(node, core, event.client, event.message);
    else if (event.type === "clientGone") for (const hook of this.#hooks.gone) hook(node, event.client);
    this.#commits(node, core);
    const isActivation = core.activeVid !== undefined && core.activeVid !== node.position?.activeVid;
    this.#moves(node, core, event);
    if (isActivation && core.view !== undefined) this.#activated(node, core, core.view);
    if (effects.length > 0) this.#effects(node, core, effects);
  }

  sent(from: NodeId, to: NodeId, message: PeerMessage): void {
    const { facts } = this;
    const node = facts.node(from);
    if (message.type === "invoke" || message.type === "heartbeat") facts.lead(node, message.vid, message.start);
    else if (message.type === "promise") facts.promised(node, message);
    else if (message.type === "accept") this.#proposed(message.instance, message);
    else if (message.type === "confirm") facts.confirmations.asked(from, message.vid, message.round);
    else if (message.type === "confirmed" && !message.accepted)
      facts.confirmations.confirmed(node.identity, to, message.vid, message.round);
    for (const hook of this.#hooks.sent) hook(node, to, message);
  }

  /**
   * Checks a complete backup, which was requested at commit index `askedThrough`. Returns the state that it restores
   * to.
   */
  copied({ at, machines, chunks }: CopiedBytes, askedThrough: number): ObservedState | undefined {
    if (this.#machine === undefined) return undefined;
    const state = new ReplicatedState(this.#machine());
    try {
      const restoration = state.restore(at);
      for (const chunk of chunks) restoration.chunk(chunk);
      restoration.finish();
    } catch (error) {
      this.violated(10, `a copy of the state at ${at.seqno} is none: ${String(error)}`);
      return undefined;
    }
    if (!sameVersions(withoutSystem(machines), withoutSystem(state.versions)))
      this.violated(10, `a copy at ${at.seqno} is said to be of other machine versions than it is`);
    const copy = { at, askedThrough, digest: digestOf(chunks.values()), state };
    for (const hook of this.#hooks.copied) hook(copy);
    return state;
  }

  ended(): void {
    for (const hook of this.#hooks.ended) hook();
  }

  /** The ballot names the proposer, which need not be the node that was observed. */
  #proposed(instance: number, { ballot, value }: AcceptedValue): void {
    const proposal = this.facts.propose(instance, ballot, value);
    if (proposal === undefined) return;
    for (const hook of this.#hooks.proposed) hook(this.facts.node(ballot.node), proposal);
  }

  #learnIdentity(node: NodeFacts): void {
    const { identity } = node;
    if (identity !== undefined) this.facts.dataOf.set(identityKey(identity), node.data);
  }

  /** View 1 comes from bootstrap, not from Paxos. */
  #viewDurable(view: View): void {
    if (view.vid === 1) this.#chosen(view);
  }

  /** If only the bootstrapping node knew view 1 and its data is lost, another view 1 will be made. */
  #giveUpFirstView(): void {
    const { facts } = this;
    const isKnown = [...facts.nodes.values()].some(({ data }) => data.written.view !== undefined);
    if (facts.newestChosen === 1 && !isKnown) facts.forgetFirstView();
  }

  #accepted(node: NodeFacts, instance: number, { ballot, value }: AcceptedValue): void {
    const view = this.facts.accept(node, instance, ballot, value);
    if (view !== undefined) this.#chosen(view);
  }

  #chosen(view: View): void {
    const known = this.facts.chosen.get(view.vid);
    if (known === undefined) {
      this.facts.choose(view);
      for (const hook of this.#hooks.chosen) hook(view);
    } else if (viewKey(known) !== viewKey(view)) {
      for (const hook of this.#hooks.alsoChosen) hook(view);
    }
  }

  #activated(node: NodeFacts, core: ObservedCore, view: View): void {
    for (const hook of this.#hooks.activated) hook(node, core, view);
    const { activations, newestActive } = this.facts;
    activations.getOrInsert(view.vid, { id: node.id, run: node.run, through: core.commit });
    this.facts.newestActive = Math.max(newestActive, view.vid);
  }

  /** Only a primary advances the commit index; other nodes learn it later. */
  #commits(node: NodeFacts, core: ObservedCore): void {
    const { facts } = this;
    const from = facts.committedThrough;
    if (core.commit <= from || core.role !== "primary" || core.view === undefined) return;
    for (let seqno = from + 1; seqno <= core.commit; seqno++) {
      const entry = entryIn(core, seqno);
      if (entry === undefined) return this.violated(7, `${node.id} commits ${seqno}, which its log does not have`);
      facts.commit(entry, core.view.vid);
    }
    for (const hook of this.#hooks.committed) hook(node, core.view, from, core.commit);
    for (let seqno = from + 1; seqno <= core.commit; seqno++) {
      const committed = facts.committed(seqno);
      if (committed !== undefined) this.#execute(committed.entry);
    }
  }

  #execute(entry: Entry): void {
    const result = this.#replayed(entry);
    if (result === undefined) return;

    for (const hook of this.#hooks.applied) hook(entry, result);
  }

  #replayed(entry: Entry): AppliedEntry | undefined {
    const replay = this.#replay();
    if (replay?.applied !== entry.seqno - 1) return undefined;
    try {
      return replay.apply(entry);
    } catch (error) {
      this.violated(10, `a full replay fails at ${entry.seqno}: ${String(error)}`);
      return undefined;
    }
  }

  #replay(): Replay | undefined {
    if (this.#machine === undefined) return undefined;
    this.facts.replay ??= new Replay(this.#machine, this.#origin());
    return this.facts.replay;
  }

  /** The machine versions that the log starts with. Every node that knows a view has the same. */
  #origin(): readonly MachineVersion[] {
    const bootstrapped = [...this.facts.nodes.values()].find(({ data }) => data.durable.view !== undefined);
    return bootstrapped?.data.durable.machines?.origin ?? [];
  }

  #moves(node: NodeFacts, core: ObservedCore, event: CoreEvent): void {
    const { view, activeVid, commit, applied, log } = core;
    const { end } = log;
    const base = log.base.seqno;
    const before = node.position;
    if (
      before !== undefined &&
      before.end === end &&
      before.commit === commit &&
      before.applied === applied &&
      before.view === view &&
      before.activeVid === activeVid &&
      before.base === base
    )
      return;
    node.position = { view, activeVid, commit, applied, base, end };
    for (const hook of this.#hooks.moved) hook(node, core, before, event);
  }

  #effects(node: NodeFacts, core: ObservedCore, effects: readonly Effect[]): void {
    let answers = 0;
    for (const effect of effects) {
      if (effect.type === "answer") {
        answers++;
        for (const hook of this.#hooks.answered) hook(node, core, effect.client, effect.message);
      } else if (effect.type === "send") {
        const { message, to } = effect;
        if (message.type !== "invoked" && message.type !== "confirmed") continue;
        for (const hook of this.#hooks.decidesToSend) hook(node, core, to, message);
      } else if (effect.type === "write") {
        for (const record of effect.records) for (const hook of this.#hooks.records) hook(node, core, record);
      } else if (effect.type === "saveSnapshot") {
        for (const hook of this.#hooks.saves) hook(node, core, effect.at);
      }
    }
    if (answers > 0) for (const hook of this.#hooks.answeredAll) hook(node, core);
  }
}
