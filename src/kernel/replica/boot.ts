/**
 * Prepares a node's start from its stored data: it checks that the data belongs to this node and that this build can
 * run it, and then restores the newest snapshot.
 * @module
 */

import type { Entry } from "../protocol/entry.ts";
import type { Environment } from "../protocol/environment.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { ObservedMachine, SupportedVersions } from "../protocol/machine.ts";
import { supportedVersionsText } from "../protocol/machine-versions.ts";
import type { StoredData } from "../protocol/node-storage.ts";
import type { DurableState, SnapshotInfo, Storage } from "../protocol/storage.ts";
import type { Incarnation, Viewstamp } from "../protocol/view.ts";
import { isBug } from "../storage/errors.ts";
import { type Call, call, type Steps } from "../storage/steps.ts";
import type { CoreFactory, ReplicaSetup } from "./contract.ts";
import { refuseForeign } from "./data-owner.ts";
import { refuseData, refuseHold } from "./data-versions.ts";
import { storageFailure } from "./failures.ts";

export interface Booted {
  readonly durable: StoredData;
  /** The stored entries that change machine versions. */
  readonly upgrades: readonly Entry[];
  readonly incarnation: Incarnation;
  /** False once data has been quarantined. Such a node may only join a cluster. */
  readonly mayBootstrap: boolean;
  /** The storage was empty, or its data has just been quarantined. */
  readonly isNew: boolean;
  /** The longest time for which restoring the snapshot blocked the event loop, in milliseconds. */
  readonly restorePauseMs: number;
}

interface Booting {
  readonly setup: ReplicaSetup;
  readonly machine: Pick<ObservedMachine, "build" | "versions" | "misfit" | "history">;
  readonly coreFactory: CoreFactory;
}

/** `stored` is the data read when the storage opened. Any error other than a `ViewstampError` is a bug. */
export function* boot(lifetime: Booting, { history, ...stored }: StoredData): Steps<Booted> {
  const { setup, machine } = lifetime;
  const foreign = refuseForeign(setup.id, stored);
  if (foreign !== undefined) throw foreign;
  const upgrades = yield* findUpgrades(setup.environment, stored.entries);
  const refusal = refuseData(machine.build, stored, upgrades);
  if (refusal !== undefined) throw refusal;
  const identity = stored.identity ?? (yield* createIdentity(setup, stored));
  const restorePauseMs = stored.snapshot === undefined ? 0 : yield* restore(lifetime, stored.snapshot);
  const holdError = refuseHold(setup.options, stored, upgrades, machine);
  if (holdError !== undefined) throw holdError;
  const misfit = stored.snapshot && machine.misfit();
  if (misfit !== undefined) throw new ViewstampError("WrongMachine", `${misfit}. No data was changed`);
  if (history !== undefined) machine.history?.recall(history);
  const isNew = stored.identity === undefined;
  const durable = isNew ? { ...stored, identity } : stored;
  const mayBootstrap = stored.setAside === undefined;
  return { durable, upgrades, incarnation: identity.incarnation, mayBootstrap, isNew, restorePauseMs };
}

/** The number of entries to scan in one event-loop iteration. */
const SCAN_ENTRIES = 16_384;

/** Returns the log's `upgrade` entries. The log may be long, so the scan yields to the event loop. */
function* findUpgrades(environment: Environment, entries: readonly Entry[]): Steps<readonly Entry[]> {
  const found: Entry[] = [];
  for (let index = 0; index < entries.length; index++) {
    if (index > 0 && index % SCAN_ENTRIES === 0) yield nextIteration(environment);
    const entry = entries[index] as Entry;
    if (entry.kind === "upgrade") found.push(entry);
  }
  return found;
}

/** Stores a new incarnation id in empty storage. The id must be durable before any peer learns of it. */
function* createIdentity(
  { storage, environment }: ReplicaSetup,
  durable: DurableState,
): Steps<NonNullable<DurableState["identity"]>> {
  const identity = { incarnation: environment.randomId(), clusterId: durable.setAside?.clusterId };
  try {
    yield (done) => storage.write([{ kind: "identity", ...identity }], done);
  } catch (error) {
    throw storageFailure(error);
  }
  return identity;
}

/** Restores the snapshot, reading one chunk ahead. Returns the longest time that one step blocked the event loop. */
function* restore({ setup, machine, coreFactory }: Booting, { at, chunks }: SnapshotInfo): Steps<number> {
  const { storage, environment, limits } = setup;
  const restoration = coreFactory.restore(at);
  let longestMs = 0;
  const timed = (work: () => unknown): void => {
    const began = environment.now();
    try {
      work();
    } catch (error) {
      throw isBug(error) ? error : unrestored(at, machine.build.supported, error);
    }
    longestMs = Math.max(longestMs, environment.now() - began);
  };
  const readAhead = (index: number) => (index < chunks ? beginRead(storage, at, index) : undefined);
  let sliceBegan = environment.now();
  let reading = readAhead(0);
  for (let next = 1, hasMore = true; hasMore; next++) {
    // In-memory storage returns each chunk synchronously, so yield to the event loop.
    if (environment.now() - sliceBegan >= limits.sliceMs) {
      yield nextIteration(environment);
      sliceBegan = environment.now();
    }
    if (reading === undefined) {
      timed(() => (hasMore = restoration.rebuild?.() === true));
      continue;
    }
    const [error, chunk]: ChunkRead = yield* call(reading);
    reading = readAhead(next);
    if (chunk === undefined) throw storageFailure(error);
    timed(() => restoration.chunk(chunk));
  }
  timed(() => restoration.finish());
  return longestMs;
}

type ChunkRead = readonly [error: Error | undefined, chunk: Uint8Array | undefined];

/** Starts the read now, and returns the call that waits for it. */
function beginRead(storage: Storage, at: Viewstamp, index: number): Call<ChunkRead> {
  let outcome: ChunkRead | undefined;
  let notify = (): void => {};
  storage.readSnapshotChunk(at, index, (...read) => {
    outcome = read;
    notify();
  });
  return (done) => {
    notify = () => done(undefined, outcome);
    if (outcome !== undefined) notify();
  };
}

function nextIteration(environment: Environment): Call {
  return (done) => environment.afterIteration(() => done(undefined));
}

function unrestored({ seqno }: Viewstamp, supported: readonly SupportedVersions[], cause: unknown): ViewstampError {
  if (cause instanceof ViewstampError && ["MachineFailed", "WrongMachine"].includes(cause.code)) return cause;
  return new ViewstampError(
    "WrongMachine",
    `the snapshot at ${seqno} in the data directory was not written by ${supportedVersionsText(supported)}: start the node with the machines ` +
      "that wrote it",
    { cause },
  );
}
