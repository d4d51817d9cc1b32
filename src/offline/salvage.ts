/**
 * Reads as much as possible of a data directory, including quarantined data, for a forced recovery. Whatever cannot be
 * read is lost.
 * @module
 */
import type { Entry } from "../protocol/entry.ts";
import type { Done } from "../protocol/storage.ts";
import { type ClusterId, ORIGIN, type Viewstamp } from "../protocol/view.ts";
import type { DiskReader, FileInfo, Got } from "../storage/disk.ts";
import { examine, type Finding, findSnapshot, hasBegun, whatLacks } from "../storage/examination.ts";
import { Damage } from "../storage/faults.ts";
import { asideName, type Inventory, numberOfAside, segmentName, takeInventory } from "../storage/names.ts";
import type { Facts } from "../storage/records.ts";
import { isOfMember, type Remembered } from "../storage/remembered.ts";
import { Replay } from "../storage/replay.ts";
import { namesBelow } from "../storage/set-aside.ts";
import type { StoredSnapshot } from "../storage/snapshot-reader.ts";
import { inTurn, then } from "../storage/steps.ts";
import { readMentions } from "./mentions.ts";
import { beginningsOf, doubtsOf, findNamedSnapshots, findRemnants, newestFor, type Remnants } from "./remnants.ts";
import { Stretch } from "./stretches.ts";
import type { PlaceOfState } from "./whole-snapshots.ts";

export interface Salvaged {
  /** Where the snapshot's chunks are read from. */
  readonly disk: DiskReader;
  readonly facts: Facts;
  readonly snapshot: StoredSnapshot | undefined;
  /** The snapshot's viewstamp, or `ORIGIN`. */
  readonly base: Viewstamp;
  /** The entries after `base`. */
  readonly entries: readonly Entry[];
  /** Describes the corruption; `undefined` if there was none. */
  readonly damage: string | undefined;
  /** Warnings about files that may have been copied here from elsewhere, which only the operator can know. */
  readonly doubts: readonly string[];
  /** The quarantine number of the data; `undefined` if it was not quarantined. */
  readonly aside: number | undefined;
  readonly others: readonly Other[];
  /** The highest log index that any file mentions, even in lost data. A token may have been derived from it. */
  readonly highest: number;
}

/** Another set of files in the directory, which was not chosen. */
export interface Other {
  readonly aside: number | undefined;
  readonly vid: number;
  /** `undefined` if the files are unusable. */
  readonly through: Viewstamp | undefined;
}

/** Fails with `Corruption` if nothing is usable. `viewstampOf` is used for snapshots that no log record refers to. */
export function salvage(disk: DiskReader, placeOf: PlaceOfState, done: Got<Salvaged>): void {
  const failed: Done = (error) => done(error, undefined);
  examine(
    disk,
    { keepsEntries: false },
    then(failed, (finding) => {
      const sources = sourcesIn(disk, finding).map((source) => ({ ...source, placeOf }));
      if (sources.length === 0) failed(new Damage(`there is no data in ${disk.name}`));
      else takeFurthest(sources, done);
    }),
  );
}

/** The current and the quarantined sets of files, newest first. Each set is presented under its original file names. */
function sourcesIn(disk: DiskReader, { files, note, verdict }: Finding): Place[] {
  const spared = note === undefined ? [] : namesBelow(files, note.from);
  const names = [...files.bytesOf.keys()];
  const numbers = new Set(names.flatMap((name) => numberOfAside(name) ?? []));
  if (note !== undefined && spared.length > 0) numbers.add(note.from);
  const asides = [...numbers].sort((a, b) => b - a);
  const present = names.filter((name) => numberOfAside(name) === undefined && !spared.includes(name));
  const isNew = asides.length === 0 && note === undefined;
  const counts = verdict.type === "damaged" || (verdict.type === "sound" && isNew) || hasBegun(verdict);
  return [
    ...(counts
      ? [{ disk: renamedReader(disk, files, new Map(present.map((name) => [name, name]))), aside: undefined }]
      : []),
    ...asides.map((aside) => {
      const left = aside === note?.from ? spared : [];
      return { disk: renamedReader(disk, files, namesAside(names, left, aside)), aside };
    }),
  ];
}

/** Maps original names to current ones. A crash may have left some files unrenamed. */
function namesAside(names: readonly string[], spared: readonly string[], aside: number): Map<string, string> {
  const prefix = asideName("", aside);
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
 * Reads every source, because the newest need not reach furthest. Older data of the same cluster never beats an intact
 * member's.
 */
function takeFurthest(sources: readonly Source[], done: Got<Salvaged>): void {
  let furthest: Copy | undefined;
  let fault: Error | undefined;
  const others: Other[] = [];
  const clusters = new Set<ClusterId>();
  let highest = 0;
  const heed = (seqno: number): void => {
    highest = Math.max(highest, seqno);
  };
  const steps = sources.map((source) => (next: Done) => {
    read(source, heed, (error, copy) => {
      if (copy === undefined && !(error instanceof Damage)) return next(error);
      if (copy !== undefined) heed(lastOf(copy).seqno);
      const clusterId = copy?.facts.identity?.clusterId;
      if (clusterId !== undefined) clusters.add(clusterId);
      if (copy === undefined) {
        fault ??= error;
        others.push({ aside: source.aside, vid: 0, through: undefined });
      } else if (furthest === undefined || (!isWhole(furthest) && isBefore(reachOf(furthest), reachOf(copy)))) {
        if (furthest !== undefined) others.push(otherOf(furthest));
        furthest = copy;
      } else others.push(otherOf(copy));
      next(undefined);
    });
  });
  inTurn(steps, (error) => {
    if (error !== undefined || furthest === undefined) return done(error ?? fault, undefined);
    const mixed = `the directory holds data of several clusters (${[...clusters].join(", ")}). Remove the files of the clusters that you do not want to recover`;
    const doubts = clusters.size > 1 ? [...furthest.doubts, mixed] : furthest.doubts;
    done(undefined, { ...furthest, doubts, others, highest });
  });
}

function otherOf(copy: Copy): Other {
  const { vid, seqno } = lastOf(copy);
  return { aside: copy.aside, vid: copy.facts.view?.vid ?? 0, through: { vid, seqno } };
}

function lastOf({ entries, base }: Copy): Viewstamp {
  return entries.at(-1) ?? base;
}

/**
 * An intact member holds everything committed before its view, even if that view has no entries yet. Quarantined data
 * gets no such credit, because missing entries may be why it was quarantined.
 */
function reachOf(copy: Copy): Viewstamp {
  const { vid, seqno } = lastOf(copy);
  return { vid: isWhole(copy) ? Math.max(vid, copy.facts.view?.vid ?? 0) : vid, seqno };
}

function isWhole({ damage, aside, facts }: Copy): boolean {
  return damage === undefined && aside === undefined && isOfMember(facts);
}

function isBefore(one: Viewstamp, other: Viewstamp): boolean {
  return one.vid < other.vid || (one.vid === other.vid && one.seqno < other.seqno);
}

/** Whether `one` reaches further. On a tie, the newer view wins. */
function knowsMore(one: Copy, other: Copy): boolean {
  const [reach, otherReach] = [reachOf(one), reachOf(other)];
  if (isBefore(otherReach, reach)) return true;
  return !isBefore(reach, otherReach) && (one.facts.view?.vid ?? 0) > (other.facts.view?.vid ?? 0);
}

/** Calls `noteSeqno` with the log indexes that corrupt data mentions. */
function read(source: Source, heed: (seqno: number) => void, done: Got<Copy>): void {
  const failed: Done = (error) => done(error, undefined);
  const readDamaged = (inventory: Inventory, damage: Damage, copy: Copy | undefined): void =>
    findRemnants(
      source.disk,
      inventory,
      source.placeOf,
      then(failed, (remnants) => {
        heed(remnants.mentions.highest);
        for (const { note } of remnants.whole) heed(note.at.seqno);
        const other = bestOf(source, remnants, damage);
        const best = copy === undefined || (other !== undefined && knowsMore(other, copy)) ? other : copy;
        const doubts = doubtsOf(remnants, best?.snapshot);
        if (best === undefined) failed(new Damage([damage.message, ...doubts].join("; ")));
        else done(undefined, { ...best, doubts });
      }),
    );
  source.disk.list(
    then(failed, (files) =>
      readNewest(source, files, undefined, (error, copy) => {
        const damage = copy === undefined ? error : copy.damage && new Damage(copy.damage);
        if (damage instanceof Damage) readDamaged(takeInventory(files), damage, copy);
        else done(error, copy);
      }),
    ),
  );
}

/** The log fragment that continues furthest from a snapshot or from the start of the log. */
function bestOf({ disk, aside }: Source, remnants: Remnants, damage: Damage): Copy | undefined {
  // An empty fragment lets a snapshot be used without any log.
  const nothing = new Stretch({ facts: undefined, start: undefined });
  const copies = [nothing, ...remnants.stretches].flatMap((stretch) =>
    beginningsOf(remnants, stretch.facts).flatMap((snapshot): Copy[] => {
      const base = snapshot?.note.at ?? ORIGIN;
      const entries = stretch.after(base);
      if (entries === undefined && snapshot === undefined) return [];
      const state = { facts: stretch.facts, snapshot, base, entries: entries ?? [] };
      return [{ disk, aside, damage: damage.message, doubts: [], ...state }];
    }),
  );
  // On a tie the later fragment wins, because its metadata is newer.
  return copies.reduce<Copy | undefined>(
    (best, one) => (best !== undefined && isBefore(reachOf(one), reachOf(best)) ? best : one),
    undefined,
  );
}

type Copy = Omit<Salvaged, "others" | "highest">;

type Place = Pick<Salvaged, "disk" | "aside">;

type Source = Place & { readonly placeOf: PlaceOfState };

/**
 * Tries the newest consecutive segments, then those before the gap, then the snapshot alone. `corruption` is the first
 * problem that was found.
 */
function readNewest(source: Source, files: readonly FileInfo[], damage: string | undefined, done: Got<Copy>): void {
  const { disk, aside } = source;
  const common = { disk, aside, doubts: [] };
  const inventory = takeInventory(files);
  const replay = new Replay(disk, inventory, true);
  const without = (useless: readonly number[], why: string, rest: Copy | undefined): void => {
    const names = useless.map(segmentName);
    const others = files.filter(({ name }) => !names.includes(name));
    const isLast = inventory.strays.length + inventory.segments.length === useless.length;
    const known = damage ?? why;
    const tried: Got<Copy> = (error, found) => {
      if (found === undefined && (rest === undefined || !(error instanceof Damage))) done(error, undefined);
      else done(undefined, found ?? rest);
    };
    if (isLast) tried(new Damage(known), undefined);
    else readNewest(source, others, known, tried);
  };
  replay.run((error) => {
    if (error !== undefined && !(error instanceof Damage)) return done(error, undefined);
    const { remembered } = replay;
    // The first segment is unreadable, but later ones may refer to a snapshot.
    if (remembered === undefined) return without(inventory.segments.slice(0, 1), error!.message, undefined);
    findSnapshot(disk, inventory, remembered, (fault, named) => {
      if (fault !== undefined && !(fault instanceof Damage)) return done(fault, undefined);
      const found = (error ?? fault)?.message;
      const conclude = (snapshot: StoredSnapshot | undefined): void => {
        const lacking = whatLacks(remembered, snapshot);
        if (lacking === undefined) {
          return done(undefined, { ...common, damage: damage ?? found, ...stateOf(remembered, snapshot) });
        }
        const why = found ?? lacking;
        const alone = snapshot && { facts: remembered.facts, snapshot, base: snapshot.note.at, entries: [] };
        without(inventory.segments, why, alone && { ...common, damage: damage ?? why, ...alone });
      };
      if (found === undefined) return conclude(named);
      readMentions(disk, { ...inventory, strays: [] }, (unread, mentions) => {
        if (mentions === undefined) return done(unread, undefined);
        findNamedSnapshots(disk, inventory, mentions, (failure, all) => {
          if (all === undefined) done(failure, undefined);
          else conclude(newestFor(remembered.facts, all) ?? named);
        });
      });
    });
  });
}

function stateOf(
  remembered: Remembered,
  snapshot: StoredSnapshot | undefined,
): Pick<Salvaged, "facts" | "snapshot" | "base" | "entries"> {
  if (snapshot !== undefined && remembered.isReplacedBy(snapshot.note.at)) {
    remembered.apply({ kind: "base", at: snapshot.note.at });
  }
  const { entries, base: logBase } = remembered.durableState(undefined, undefined);
  const base = snapshot?.note.at ?? logBase;
  return { facts: remembered.facts, snapshot, base, entries: entries.filter(({ seqno }) => seqno > base.seqno) };
}
