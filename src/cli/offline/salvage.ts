/**
 * Reads as much as possible of a data directory, including quarantined data, for a forced recovery. Whatever cannot be
 * read is lost.
 * @module
 */

import type { Entry } from "../../kernel/protocol/entry.ts";
import { type ClusterId, ORIGIN, type Viewstamp } from "../../kernel/protocol/view.ts";
import type { DiskReader, FileInfo } from "../../kernel/storage/disk.ts";
import { Corruption } from "../../kernel/storage/errors.ts";
import { examine, type Finding, findSnapshot, hasBegun, whatLacks } from "../../kernel/storage/examination.ts";
import {
  type Inventory,
  originalOfPrevious,
  quarantinedName,
  quarantineNumberOf,
  segmentName,
  takeInventory,
} from "../../kernel/storage/names.ts";
import { namesBelow } from "../../kernel/storage/quarantine.ts";
import type { Metadata } from "../../kernel/storage/records.ts";
import { LogReplay } from "../../kernel/storage/replay.ts";
import { listFiles } from "../../kernel/storage/scan.ts";
import type { StoredSnapshot } from "../../kernel/storage/snapshot-reader.ts";
import { catching, type Steps } from "../../kernel/storage/steps.ts";
import { isOfMember, type StoredState } from "../../kernel/storage/stored-state.ts";
import { rememberingBadRanges } from "./bad-ranges.ts";
import { Fragment } from "./fragments.ts";
import type { ViewstampOfState } from "./intact-snapshots.ts";
import { readMentions } from "./mentions.ts";
import { beginningsOf, findNamedSnapshots, findRemnants, newestFor, type Remnants, warningsOf } from "./remnants.ts";

export interface Salvaged {
  /** Where the snapshot's chunks are read from. */
  readonly disk: DiskReader;
  readonly facts: Metadata;
  readonly snapshot: StoredSnapshot | undefined;
  /** The snapshot's viewstamp, or `ORIGIN`. */
  readonly base: Viewstamp;
  /** The entries after `base`. */
  readonly entries: readonly Entry[];
  /** Describes the corruption; `undefined` if there was none. */
  readonly corruption: string | undefined;
  /** Warnings about files that may have been copied here from elsewhere, which only the operator can know. */
  readonly warnings: readonly string[];
  /** The quarantine number of the data; `undefined` if it was not quarantined. */
  readonly quarantine: number | undefined;
  readonly others: readonly Other[];
  /** The highest log index that any file mentions, even in lost data. A token may have been derived from it. */
  readonly highest: number;
}

/** Another set of files in the directory, which was not chosen. */
export interface Other {
  readonly quarantine: number | undefined;
  readonly vid: number;
  /** `undefined` if the files are unusable. */
  readonly through: Viewstamp | undefined;
}

/** Throws `Corruption` if nothing is usable. `viewstampOf` is used for snapshots that no log record refers to. */
export function* salvage(given: DiskReader, viewstampOf: ViewstampOfState): Steps<Salvaged> {
  const disk = rememberingBadRanges(given);
  const finding = yield* examine(disk, { keepsEntries: false });
  const sources = sourcesIn(disk, finding).map((source) => ({ ...source, viewstampOf }));
  if (sources.length === 0) throw new Corruption(`there is no data in ${disk.name}`);
  return yield* takeFurthest(sources);
}

/** The current and the quarantined sets of files, newest first. Each set is presented under its original file names. */
function sourcesIn(disk: DiskReader, { files, note, verdict }: Finding): FileSet[] {
  const spared = note === undefined ? [] : namesBelow(files, note.from);
  const names = [...files.bytesOf.keys()];
  const numbers = new Set(names.flatMap((name) => quarantineNumberOf(name) ?? []));
  if (note !== undefined && spared.length > 0) numbers.add(note.from);
  const quarantines = [...numbers].sort((a, b) => b - a);
  const present = names.filter((name) => quarantineNumberOf(name) === undefined && !spared.includes(name));
  const isNew = quarantines.length === 0 && note === undefined;
  const counts = verdict.type === "corrupt" || (verdict.type === "sound" && isNew) || hasBegun(verdict);
  const setOf = (nameOf: ReadonlyMap<string, string>, quarantine: number | undefined): FileSet => {
    // A quarantine does not rename the previous files, but covers them by their numbers. Release 0.7.0 could choose too
    // low a number, so the newest quarantine also has those that no later data can have written.
    const previous = names.flatMap((name) => {
      const original = originalOfPrevious(name);
      const covering = quarantines.findLast((from) => from > Number(name.split("-").at(-1)));
      const owner = covering ?? (counts ? undefined : quarantines[0]);
      return original !== undefined && owner === quarantine ? [[original, name] as const] : [];
    });
    const withPrevious = previous.length > 0 && renamedReader(disk, files, new Map([...previous, ...nameOf]));
    return { disk: renamedReader(disk, files, nameOf), quarantine, ...(withPrevious && { withPrevious }) };
  };
  return [
    ...(counts ? [setOf(new Map(present.map((name) => [name, name])), undefined)] : []),
    ...quarantines.map((quarantine) => {
      const left = quarantine === note?.from ? spared : [];
      return setOf(quarantinedNames(names, left, quarantine), quarantine);
    }),
  ];
}

/** Maps original names to current ones. A crash may have left some files unrenamed. */
function quarantinedNames(
  names: readonly string[],
  spared: readonly string[],
  quarantine: number,
): Map<string, string> {
  const prefix = quarantinedName("", quarantine);
  const renamed = names.filter((name) => name.startsWith(prefix));
  return new Map([
    ...spared.map((name) => [name, name] as const),
    ...renamed.map((name) => [name.slice(prefix.length), name] as const),
  ]);
}

function renamedReader(disk: DiskReader, files: Inventory, nameOf: ReadonlyMap<string, string>): DiskReader {
  return {
    name: disk.name,
    list: (done) => disk.list((error) => done(error, error === undefined ? listed(nameOf, files) : undefined)),
    read: (name, offset, length, done) => disk.read(nameOf.get(name) ?? name, offset, length, done),
  };
}

function listed(nameOf: ReadonlyMap<string, string>, { bytesOf }: Inventory): FileInfo[] {
  return [...nameOf].map(([name, now]) => ({ name, bytes: bytesOf.get(now) ?? 0 }));
}

/**
 * Reads every set of files, because the newest set may not have the longest log. Older data of the same cluster is
 * never preferred to an intact member's data.
 */
function* takeFurthest(sources: readonly Source[]): Steps<Salvaged> {
  let furthest: Candidate | undefined;
  let fault: Corruption | undefined;
  const others: Other[] = [];
  const clusters = new Set<ClusterId>();
  let highest = 0;
  const noteSeqno = (seqno: number): void => {
    highest = Math.max(highest, seqno);
  };
  for (const source of sources) {
    const candidate = yield* readWithPrevious(source, noteSeqno);
    if (candidate instanceof Corruption) {
      fault ??= candidate;
      others.push({ quarantine: source.quarantine, vid: 0, through: undefined });
      continue;
    }
    noteSeqno(lastOf(candidate).seqno);
    const clusterId = candidate.facts.identity?.clusterId;
    if (clusterId !== undefined) clusters.add(clusterId);
    if (furthest === undefined || (!isIntactMember(furthest) && isBefore(reachOf(furthest), reachOf(candidate)))) {
      if (furthest !== undefined) others.push(otherOf(furthest));
      furthest = candidate;
    } else others.push(otherOf(candidate));
  }
  if (furthest === undefined) throw fault;
  const mixed = `the directory holds data of several clusters (${[...clusters].join(", ")}). "viewstamp log dump DIR" shows what each file holds; move the files of the clusters that you do not want to recover elsewhere`;
  const warnings = clusters.size > 1 ? [...furthest.warnings, mixed] : furthest.warnings;
  return { ...furthest, warnings, others, highest };
}

function otherOf(candidate: Candidate): Other {
  const { vid, seqno } = lastOf(candidate);
  return { quarantine: candidate.quarantine, vid: candidate.facts.view?.vid ?? 0, through: { vid, seqno } };
}

function lastOf({ entries, base }: Candidate): Viewstamp {
  return entries.at(-1) ?? base;
}

/**
 * An intact member holds everything committed before its view, even if that view has no entries yet. That is not
 * assumed of quarantined data, which may have been quarantined for missing entries.
 */
function reachOf(candidate: Candidate): Viewstamp {
  const { vid, seqno } = lastOf(candidate);
  return { vid: isIntactMember(candidate) ? Math.max(vid, candidate.facts.view?.vid ?? 0) : vid, seqno };
}

function isIntactMember({ corruption, quarantine, facts }: Candidate): boolean {
  return corruption === undefined && quarantine === undefined && isOfMember(facts);
}

function isBefore(one: Viewstamp, other: Viewstamp): boolean {
  return one.vid < other.vid || (one.vid === other.vid && one.seqno < other.seqno);
}

/** Whether `one` reaches further. On a tie, the newer view wins. */
function knowsMore(one: Candidate, other: Candidate): boolean {
  const [reach, otherReach] = [reachOf(one), reachOf(other)];
  if (isBefore(otherReach, reach)) return true;
  return !isBefore(reach, otherReach) && (one.facts.view?.vid ?? 0) > (other.facts.view?.vid ?? 0);
}

/** Corrupt data is read again together with the previous snapshot and log, which count only if they do better. */
function* readWithPrevious(source: Source, noteSeqno: (seqno: number) => void): Steps<Reading> {
  const own = yield* read(source, noteSeqno);
  const corruption = corruptionOf(own);
  if (corruption === undefined || source.withPrevious === undefined) return own;
  const found = yield* read({ ...source, disk: source.withPrevious }, noteSeqno);
  if (found instanceof Corruption) return own;
  if (!(own instanceof Corruption)) {
    // The later snapshot wins a tie, because the code that wrote the entries before it may be edited or deleted.
    if (knowsMore(own, found) || (!knowsMore(found, own) && found.base.seqno <= own.base.seqno)) return own;
  }
  return { ...found, corruption, warnings: [...found.warnings, "reading the older files previous-*"] };
}

/** Calls `noteSeqno` with the log indexes that corrupt data mentions. */
function* read(source: Source, noteSeqno: (seqno: number) => void): Steps<Reading> {
  const files = yield* listFiles(source.disk);
  const newest = yield* readNewest(source, files);
  const corruption = corruptionOf(newest);
  if (corruption === undefined) return newest;
  const remnants = yield* findRemnants(source.disk, takeInventory(files), source.viewstampOf);
  noteSeqno(remnants.mentions.highest);
  for (const { note } of remnants.whole) noteSeqno(note.at.seqno);
  const other = bestOf(source, remnants, corruption);
  const best = newest instanceof Corruption || (other !== undefined && knowsMore(other, newest)) ? other : newest;
  const warnings = warningsOf(remnants, best?.snapshot);
  return best === undefined ? new Corruption([corruption, ...warnings].join("; ")) : { ...best, warnings };
}

function corruptionOf(reading: Reading): string | undefined {
  return reading instanceof Corruption ? reading.message : reading.corruption;
}

/** The log fragment that continues furthest from a snapshot or from the start of the log. */
function bestOf({ disk, quarantine }: Source, remnants: Remnants, corruption: string): Candidate | undefined {
  // An empty fragment lets a snapshot be used without any log.
  const nothing = new Fragment({ facts: undefined, start: undefined });
  const candidates = [nothing, ...remnants.fragments].flatMap((fragment) =>
    beginningsOf(remnants, fragment.facts).flatMap((snapshot): Candidate[] => {
      const base = snapshot?.note.at ?? ORIGIN;
      const entries = fragment.after(base);
      if (entries === undefined && snapshot === undefined) return [];
      const state = { facts: fragment.facts, snapshot, base, entries: entries ?? [] };
      return [{ disk, quarantine, corruption, warnings: [], ...state }];
    }),
  );
  // On a tie the later fragment wins, because its metadata is newer.
  return candidates.reduce<Candidate | undefined>(
    (best, one) => (best !== undefined && isBefore(reachOf(one), reachOf(best)) ? best : one),
    undefined,
  );
}

type Candidate = Omit<Salvaged, "others" | "highest">;

/** What a set of files holds, or why it is unusable. */
type Reading = Candidate | Corruption;

type FileSet = Pick<Salvaged, "disk" | "quarantine"> & { readonly withPrevious?: DiskReader };

type Source = FileSet & { readonly viewstampOf: ViewstampOfState };

/** Tries the newest consecutive segments, then those before the gap, then a snapshot alone. */
function* readNewest({ disk, quarantine }: Source, all: readonly FileInfo[]): Steps<Reading> {
  const common = { disk, quarantine, warnings: [] };
  /** The first problem that was found. */
  let corruption: string | undefined;
  let snapshotAlone: Candidate | undefined;
  for (let files = all; ;) {
    const inventory = takeInventory(files);
    const { stored, snapshot, problem } = yield* readLog(disk, inventory);
    const lacking = stored && whatLacks(stored, snapshot);
    corruption ??= problem ?? lacking;
    if (stored !== undefined && lacking === undefined) return { ...common, corruption, ...stateOf(stored, snapshot) };
    if (stored !== undefined && snapshot !== undefined)
      snapshotAlone = { ...common, corruption, facts: stored.facts, snapshot, base: snapshot.note.at, entries: [] };
    // If the first segment is unreadable, later ones may still refer to a snapshot.
    const useless = inventory.segments.slice(0, stored === undefined ? 1 : undefined).map(segmentName);
    if (inventory.strays.length + inventory.segments.length === useless.length)
      return snapshotAlone ?? new Corruption(corruption);
    files = files.filter(({ name }) => !useless.includes(name));
  }
}

interface ReadLog {
  /** `undefined` if not even the first checkpoint is readable. */
  readonly stored: StoredState | undefined;
  readonly snapshot: StoredSnapshot | undefined;
  readonly problem: string | undefined;
}

/** Replays the segments as far as they are intact, and finds the newest intact snapshot that they name. */
function* readLog(disk: DiskReader, inventory: Inventory): Steps<ReadLog> {
  const replay = new LogReplay(disk, inventory, true);
  const replayed = yield* catching(Corruption, replay.run());
  const { stored } = replay;
  const named = stored && (yield* catching(Corruption, findSnapshot(disk, inventory, stored)));
  const problem = [replayed, named].find((result) => result instanceof Corruption)?.message;
  const snapshot = named instanceof Corruption ? undefined : named;
  if (stored === undefined || problem === undefined) return { stored, snapshot, problem };
  const mentions = yield* readMentions(disk, { ...inventory, strays: [] });
  const intact = yield* findNamedSnapshots(disk, inventory, mentions);
  return { stored, snapshot: newestFor(stored.facts, intact) ?? snapshot, problem };
}

function stateOf(
  replayed: StoredState,
  snapshot: StoredSnapshot | undefined,
): Pick<Salvaged, "facts" | "snapshot" | "base" | "entries"> {
  if (snapshot !== undefined && replayed.isReplacedBy(snapshot.note.at)) {
    replayed.apply({ kind: "base", at: snapshot.note.at });
  }
  const { entries, base: logBase } = replayed.durableState(undefined, undefined);
  const base = snapshot?.note.at ?? logBase;
  return { facts: replayed.facts, snapshot, base, entries: entries.filter(({ seqno }) => seqno > base.seqno) };
}
