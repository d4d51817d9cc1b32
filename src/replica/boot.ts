/**
 * Opens a node's storage, checks that this build may use the data, and restores the newest snapshot.
 * @module
 */
import type { Entry } from "../protocol/entry.ts";
import type { Environment } from "../protocol/environment.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { Restoration, SupportedVersions } from "../protocol/machine.ts";
import { supportedVersionsText } from "../protocol/machine-versions.ts";
import type { DurableState, Storage } from "../protocol/storage.ts";
import type { Incarnation, NodeId, Viewstamp } from "../protocol/view.ts";
import { refuseForeign } from "./data-owner.ts";
import { refuseData } from "./data-versions.ts";
import { storageFailure } from "./failures.ts";

/** What a node starts with. */
export interface Booted {
  readonly durable: DurableState;
  /** The stored entries that change machine versions. */
  readonly upgrades: readonly Entry[];
  readonly incarnation: Incarnation;
  /** False once data has been quarantined. Such a node may only join a cluster. */
  readonly mayBootstrap: boolean;
  /** The storage was empty, or its data has just been quarantined. */
  readonly isNew: boolean;
  /** The longest pause that restoring the newest snapshot has cost, in milliseconds. */
  readonly restorePauseMs: number;
}

export interface BootOptions {
  readonly id: NodeId;
  readonly storage: Storage;
  readonly environment: Environment;
  readonly supported: readonly SupportedVersions[];
  readonly restore: (at: Viewstamp) => Restoration;
  /** A state is restored in slices of about this long. */
  readonly sliceMs: number;
  /**
   * Reports whether the storage was opened. A storage that was refused must not be closed, because another replica may
   * be using it.
   */
  readonly opened: (isOpen: boolean) => void;
  /** Called if another process takes over the data directory. */
  readonly failed: (error: Error) => void;
}

export type BootDone = (error: ViewstampError | undefined, booted: Booted | undefined) => void;

export function boot(options: BootOptions, done: BootDone): void {
  const fail = (error: unknown): void => done(storageFailure(error), undefined);
  const opened = (error: Error | undefined, durable: DurableState | undefined): void => {
    options.opened(durable !== undefined);
    if (durable === undefined) return fail(error);
    const foreign = refuseForeign(options.id, durable);
    if (foreign !== undefined) return done(foreign, undefined);
    findUpgrades(options, durable, (upgrades) => {
      const refusal = refuseData(options.supported, durable, upgrades);
      if (refusal !== undefined) return done(refusal, undefined);
      identify(options, durable, upgrades, (identifyError, booted) => {
        if (booted === undefined) return fail(identifyError);
        restore(options, booted, done);
      });
    });
  };
  options.storage.open(opened, options.failed);
}

/** The entries that are scanned in one event-loop iteration. */
const SCAN_ENTRIES = 16_384;

/** Scans the log in slices, because it may be long. */
function findUpgrades(
  { environment }: BootOptions,
  { entries }: DurableState,
  done: (found: readonly Entry[]) => void,
): void {
  const found: Entry[] = [];
  const scan = (from: number): void => {
    const end = Math.min(from + SCAN_ENTRIES, entries.length);
    for (let index = from; index < end; index++) {
      const entry = entries[index] as Entry;
      if (entry.kind === "upgrade") found.push(entry);
    }
    if (end < entries.length) environment.afterIteration(() => scan(end));
    else done(found);
  };
  scan(0);
}

type Identified = (error: Error | undefined, booted: Booted | undefined) => void;

/** Gives empty storage a new incarnation, which is durable before any peer learns of it. */
function identify(
  { storage, environment }: BootOptions,
  durable: DurableState,
  upgrades: readonly Entry[],
  done: Identified,
): void {
  const mayBootstrap = durable.setAside === undefined;
  if (durable.identity !== undefined) {
    const { incarnation } = durable.identity;
    done(undefined, { durable, upgrades, incarnation, mayBootstrap, isNew: false, restorePauseMs: 0 });
    return;
  }
  const identity = { incarnation: environment.randomId(), clusterId: durable.setAside?.clusterId };
  storage.write([{ kind: "identity", ...identity }], (error) => {
    if (error !== undefined) return done(error, undefined);
    const { incarnation } = identity;
    const booted = { durable: { ...durable, identity }, upgrades, incarnation, mayBootstrap };
    done(undefined, { ...booted, isNew: true, restorePauseMs: 0 });
  });
}

function restore(
  { storage, environment, supported, restore: begin, sliceMs }: BootOptions,
  booted: Booted,
  done: BootDone,
): void {
  const { snapshot } = booted.durable;
  if (snapshot === undefined) {
    done(undefined, booted);
    return;
  }
  const { at, chunks } = snapshot;
  const restoration = begin(at);
  let restorePauseMs = 0;
  const attempt = (work: () => void): boolean => {
    const began = environment.now();
    try {
      work();
      restorePauseMs = Math.max(restorePauseMs, environment.now() - began);
      return true;
    } catch (error) {
      done(unrestored(at, supported, error), undefined);
      return false;
    }
  };
  let sliceBegan = environment.now();
  const next = (index: number): void => {
    if (environment.now() - sliceBegan < sliceMs) return take(index);
    // In-memory storage returns each chunk synchronously, so yield to the event loop.
    environment.afterIteration(() => {
      sliceBegan = environment.now();
      take(index);
    });
  };
  const read = readAhead(storage, at, chunks);
  const take = (index: number): void => {
    if (index === chunks) {
      if (attempt(() => restoration.finish())) done(undefined, { ...booted, restorePauseMs });
      return;
    }
    read((error, chunk) => {
      if (chunk === undefined) done(storageFailure(error), undefined);
      else if (attempt(() => restoration.chunk(chunk))) next(index + 1);
    });
  };
  next(0);
}

type Chunk = Parameters<Parameters<Storage["readSnapshotChunk"]>[2]>;

/** Returns a function that yields the chunks in order. Each chunk is read while the previous one is restored. */
function readAhead(storage: Storage, at: Viewstamp, chunks: number): (take: (...chunk: Chunk) => void) => void {
  let begun = 0;
  let came: Chunk | undefined;
  let waiting: ((...chunk: Chunk) => void) | undefined;
  const begin = (): void => {
    if (begun === chunks) return;
    storage.readSnapshotChunk(at, begun++, (...chunk) => {
      came = chunk;
      give();
    });
  };
  const give = (): void => {
    if (came === undefined || waiting === undefined) return;
    const [chunk, take] = [came, waiting];
    came = undefined;
    waiting = undefined;
    begin();
    take(...chunk);
  };
  begin();
  return (take) => {
    waiting = take;
    give();
  };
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
