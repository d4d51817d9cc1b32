/**
 * Makes a new cluster from a backup or from one node's remaining data. The cluster gets a new id, a first view above
 * every old one, and higher log indexes, because fencing tokens and session ids derive from those
 * (docs/internals/lock-protocol.md).
 * @module
 */

import { decodeCall } from "../../kernel/protocol/calls.ts";
import { decodeUpgrade } from "../../kernel/protocol/codec/upgrade-body.ts";
import type { Entry } from "../../kernel/protocol/entry.ts";
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import type { MachineVersion, ReplicatedMachine } from "../../kernel/protocol/machine.ts";
import {
  canRun,
  FEATURE_LEVELS,
  oldestOf,
  SYSTEM_MACHINE,
  versionOf,
  versionsText,
  withOneSystem,
  withoutSystem,
} from "../../kernel/protocol/machine-versions.ts";
import type { RecordedResult } from "../../kernel/protocol/results.ts";
import type { DurableMachines, Storage } from "../../kernel/protocol/storage.ts";
import { loggedCall } from "../../kernel/protocol/subject.ts";
import type { ClusterId, Incarnation, Member, View, Viewstamp } from "../../kernel/protocol/view.ts";
import { causes } from "../../kernel/rsm/results/texts.ts";
import { ReplicatedState } from "../../kernel/rsm/state/state.ts";
import { movedHeader } from "../../kernel/rsm/state/state-chunks.ts";
import { isBug, messageOf, tryDecoding } from "../../kernel/storage/errors.ts";
import { readChunk } from "../../kernel/storage/snapshot-reader.ts";
import { call, type Steps } from "../../kernel/storage/steps.ts";
import { movedViewstamp } from "./relocation.ts";
import type { Salvaged } from "./salvage.ts";
import { hasDiverged } from "./served.ts";

/** More entries than any cluster commits between a backup and its restoration: 2^32, days at full speed. */
export const DEFAULT_SKIP: number = 2 ** 32;

/** The data that every node of the new cluster starts with, apart from its own identity. */
export interface NewCluster {
  /** Whether its directories record that their nodes need a secret. */
  readonly isSecured?: boolean;
  readonly clusterId: ClusterId;
  readonly view: View;
  /** The versions that the log starts with. If `undefined`, each node assumes the oldest that its build supports. */
  readonly machines: DurableMachines | undefined;
  /** Without a snapshot, the log starts at index 1. */
  readonly snapshot: NewSnapshot | undefined;
  readonly entries: readonly Entry[];
}

/** The chunks are read once for each node. */
export interface NewSnapshot extends ChunkList {
  readonly at: Viewstamp;
}

export interface ChunkList {
  readonly count: number;
  readonly chunk: (index: number) => Steps<Uint8Array>;
}

/** The state in a backup. */
export interface SavedState extends ChunkList {
  readonly at: Viewstamp;
  readonly machines: readonly MachineVersion[];
}

/** The first view of a new cluster. Its number is above every view that the state knows, so empty nodes adopt it. */
export function firstView(members: readonly Member[], last: number): View {
  const sorted = [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
  const primary = sorted[0]!.id;
  return { vid: Math.max(last, 1) + 1, members: sorted, acceptors: sorted, barred: [], invited: [], primary };
}

/** Each of `members` starts with the backup's state. */
export function clusterFromBackup(
  clusterId: ClusterId,
  { at, machines, count, chunk }: SavedState,
  members: readonly Member[],
  skip: number,
): NewCluster {
  const movedAt = movedViewstamp(at, skip);
  return {
    clusterId,
    view: firstView(members, at.vid),
    // The snapshot itself records the versions of its state.
    machines: { origin: machines, promised: [] },
    snapshot: movedSnapshot(movedAt, { count, chunk }),
    entries: [],
  };
}

/** The node whose data the new cluster is made from, and the options for making it. */
export interface SalvageOptions {
  readonly clusterId: ClusterId;
  readonly found: Salvaged;
  readonly member: Member;
  /**
   * How many log indexes to leave unused after the highest that the data mentions. With 0, the log continues where it
   * ends.
   */
  readonly skip: number;
  /** Executes the log; `undefined` if this build lacks the data's machines. */
  readonly machine: ReplicatedMachine | undefined;
  /** The result that the replay must repeat. */
  readonly served?: RecordedResult | undefined;
}

/**
 * Makes a one-member cluster from what is still readable of a node's data.
 *
 * Entries are executed at their original log indexes, because machines derive tokens and versions from those, and
 * replies that clients have seen must stay true. Only the resulting state moves to a higher index.
 *
 * Throws `InvalidInput` if the machines that the log starts with are unknown, or if this build cannot execute the log.
 */
export function* clusterFromSalvage(options: SalvageOptions): Steps<NewCluster> {
  const { clusterId, found, member, machine } = options;
  const { facts, base, entries, highest } = found;
  const end = entries.at(-1) ?? base;
  const last = Math.max(facts.view?.vid ?? 0, base.vid, entries.at(-1)?.vid ?? 0);
  const stored = storedChunks(found);
  const machines = machinesKnown(found) ?? (stored === undefined ? machinesGuessed(options) : undefined);
  if (machines === undefined && stored === undefined && versionsCalled(entries).size > 0)
    throw unknownBeginning(entries, machine);
  const given = { clusterId, view: firstView([member], last), machines: forEntries(machines, entries) };
  if (options.skip === 0) return { ...given, snapshot: snapshotAt(base, stored), entries };
  const skip = highest - end.seqno + options.skip;
  const chunks = entries.length === 0 && stored ? stored : yield* executeAll(options, machines?.origin, stored);
  return { ...given, snapshot: movedSnapshot(movedViewstamp(end, skip), chunks), entries: [] };
}

/**
 * The versions that the log starts with. If their record is lost, the first upgrade entry of a complete log also names
 * them.
 */
export function machinesKnown({ facts, snapshot, entries }: Salvaged): DurableMachines | undefined {
  if (facts.machines !== undefined || snapshot !== undefined) return facts.machines;
  const upgrade = entries.find(({ kind }) => kind === "upgrade");
  return upgrade && { origin: decodeUpgrade(upgrade.body).from, promised: [] };
}

/**
 * A log without an upgrade ran the same versions throughout. Clients send each call in the lowest version that has it,
 * so the newest version called is the oldest that executes them all. The system machine's calls hide others inside
 * them, so with these the newest versions are assumed. `undefined` unless this build has every machine that is called.
 */
function machinesGuessed({ found: { entries }, skip, machine }: SalvageOptions): DurableMachines | undefined {
  if (skip === 0 || machine === undefined) return undefined;
  const called = versionsCalled(entries);
  const origin = called.has(SYSTEM_MACHINE)
    ? withOneSystem(machine.build.supported).map(({ name, versions }) => ({ name, version: versions.at(-1)! }))
    : oldestOf(machine.build.supported).map(({ name, version }) => ({ name, version: called.get(name) ?? version }));
  const isAll = [...called.keys()].every((name) => origin.some((one) => one.name === name));
  return isAll ? { origin, promised: [] } : undefined;
}

/** The machines that a user lists, and the system machine if the log calls it. Its name sorts last. */
export function withCalledSystem(origin: readonly MachineVersion[], entries: readonly Entry[]): MachineVersion[] {
  const version = versionsCalled(entries).get(SYSTEM_MACHINE);
  return version === undefined ? [...origin] : [...withoutSystem(origin), { name: SYSTEM_MACHINE, version }];
}

/** For each machine that is called, the newest version that a call names. The cluster may have run another. */
function versionsCalled(entries: readonly Entry[]): Map<string, number> {
  const called = new Map<string, number>();
  const raise = (machine: string, version: number): void =>
    void called.set(machine, Math.max(version, called.get(machine) ?? 0));
  const note = (body: Uint8Array): void => {
    const { subject, body: call, isException } = loggedCall(body);
    if (isException) raise(SYSTEM_MACHINE, FEATURE_LEVELS.edits);
    if (subject !== undefined) raise(SYSTEM_MACHINE, FEATURE_LEVELS.subjects);
    const { machine, version } = decodeCall(call);
    raise(machine, version);
  };
  // A body that is not a call was refused when it executed, and changed nothing.
  for (const { kind, body } of entries) if (kind === "command") tryDecoding(() => note(body));
  return called;
}

/** Without the starting versions, a node would execute the log with its oldest code and might compute other results. */
function unknownBeginning(entries: readonly Entry[], machine: ReplicatedMachine | undefined): ViewstampError {
  const versions = withoutSystem([...versionsCalled(entries)].map(([name, version]) => ({ name, version })));
  const called = versions.map(({ name, version }) => `${name}=${version}`).join();
  const own = oldestOf(machine?.build.supported ?? []).map(({ name, version }) => `${name}=${version}`);
  return new ViewstampError(
    "InvalidInput",
    "the data does not record the machine versions that its log starts with, and only those versions can replay it. Use another node's " +
      `data, or list all machines that the cluster was bootstrapped with in --machines (the log has calls to ${called})` +
      (own.length > 0 ? `; this build has ${own.join()}` : ""),
  );
}

function storedChunks({ disk, snapshot }: Salvaged): ChunkList | undefined {
  return snapshot && { count: snapshot.note.chunks, chunk: (index) => readChunk(disk, snapshot, index) };
}

function snapshotAt(at: Viewstamp, chunks: ChunkList | undefined): NewSnapshot | undefined {
  return chunks && { at, ...chunks };
}

/** The state after all entries. Throws `InvalidInput` if this build cannot execute them. */
function* executeAll(
  { found, machine, served }: SalvageOptions,
  origin: readonly MachineVersion[] | undefined,
  stored: ChunkList | undefined,
): Steps<ChunkList> {
  if (machine === undefined) {
    const start = origin === undefined ? "" : ` (it starts with ${versionsText(origin)})`;
    throw cannotReplay(`it calls a machine that this build lacks${start}`);
  }
  const { base, entries } = found;
  const state = new ReplicatedState(machine);
  if (stored !== undefined) {
    const restoration = state.restore(base);
    for (let index = 0; index < stored.count; index++) {
      const bytes = yield* stored.chunk(index);
      replaying(() => restoration.chunk(bytes));
    }
    replaying(() => restoration.finish());
  } else if (origin !== undefined && canRun(machine.build.supported, origin)) replaying(() => state.begin(origin));
  else {
    const what = origin === undefined ? "unknown machines" : versionsText(origin);
    throw cannotReplay(`it starts with ${what}, which this build does not include`);
  }
  for (const entry of entries) {
    replaying(() => state.apply(entry, found.facts.machines?.outcomes));
    if (hasDiverged(state, served) && machine.build.users.some((name) => versionOf(machine.versions, name) > 0))
      throw diverged(machine, entry.seqno);
  }
  return replaying(() => chunksOf(state));
}

function diverged(machine: ReplicatedMachine, seqno: number): ViewstampError {
  return new ViewstampError(
    "Diverged",
    `nothing was changed, because the replay gives other replies or rows than the node served, at or before log index ${seqno}. ${causes(machine)}. ` +
      `Give the code that wrote the log with --machine FILE, or accept the new results with --accept-results-through ${seqno}, which changes what clients were told`,
  );
}

function replaying<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    throw isBug(error) ? error : cannotReplay(messageOf(error), error);
  }
}

/** A node could execute the entries later only at their new indexes, where acknowledged writes fail their checks. */
function cannotReplay(reason: string, cause?: unknown): ViewstampError {
  return new ViewstampError(
    "InvalidInput",
    `nothing was changed, because the log cannot be replayed: ${reason}. Give each machine of your own with --machine FILE. ` +
      "Or leave the replay to the node with --skip 0; the fencing tokens of lost writes can then be issued again",
    { cause },
  );
}

/** Durably writes one node's data into an open, empty storage. */
export function* writeNewData(storage: Storage, cluster: NewCluster, incarnation: Incarnation): Steps {
  const { clusterId, view, machines, snapshot, entries } = cluster;
  const identity = { kind: "identity", incarnation, clusterId } as const;
  const appended = entries.length > 0 ? [{ kind: "append", entries } as const] : [];
  const begun = machines === undefined ? [] : [{ kind: "machines", ...machines } as const];
  const records = [identity, ...begun, ...appended, { kind: "view", view } as const];
  if (snapshot !== undefined) {
    const writer = storage.writeSnapshot(snapshot.at);
    for (let index = 0; index < snapshot.count; index++) {
      const bytes = yield* snapshot.chunk(index);
      yield (done) => writer.write(bytes, done);
    }
    yield (done) => writer.commit(done);
    yield (done) => storage.write([{ kind: "base", at: snapshot.at }], done);
  }
  yield (done) => storage.write(records, done);
}

/** Keeps only the upgrade outcomes of these entries. An outcome for any other index would apply to a future entry. */
function forEntries(known: DurableMachines | undefined, entries: readonly Entry[]): DurableMachines | undefined {
  if (known === undefined) return undefined;
  const { outcomes: before = [], ...rest } = known;
  const outcomes = before.filter(({ seqno }) => entries.some((entry) => entry.seqno === seqno));
  return outcomes.length > 0 ? { ...rest, outcomes } : rest;
}

/** The same state at another log index. */
function movedSnapshot(at: Viewstamp, { count, chunk }: ChunkList): NewSnapshot {
  function* moved(index: number): Steps<Uint8Array> {
    const bytes = yield* chunk(index);
    return index === 0 ? movedHeader(bytes, at) : bytes;
  }
  return { at, count, chunk: moved };
}

function chunksOf(state: ReplicatedState): ChunkList {
  const chunks: Uint8Array[] = [];
  const made = state.snapshot();
  for (let next = made.next(); next.done !== true; next = made.next()) chunks.push(next.value);
  return { count: chunks.length, chunk: (index) => call((done) => done(undefined, chunks[index])) };
}
