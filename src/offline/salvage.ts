/**
 * What of a data directory can still be read: all of it if it is sound, else the log up to the damage; of data that was
 * set aside too. For a forced recovery, in which what cannot be read is lost.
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
  /** The snapshot's place, or the beginning. */
  readonly base: Viewstamp;
  /** Those after `base`. */
  readonly entries: readonly Entry[];
  /** What was damaged, and so is lost; `undefined` if nothing was. */
  readonly damage: string | undefined;
  /** For people: files that may have come from elsewhere, of which only they can know. */
  readonly doubts: readonly string[];
  /** The number under which it was set aside; `undefined` if it was not. */
  readonly aside: number | undefined;
  readonly others: readonly Other[];
  /** The highest seqno that anything here speaks of, also what is not kept: a token may have been made of it. */
  readonly highest: number;
}

/** Files that are there too, and count for less. */
export interface Other {
  readonly aside: number | undefined;
  readonly vid: number;
  /** `undefined` if nothing can be made of them. */
  readonly through: Viewstamp | undefined;
}

/** An error is `Damage` if nothing can be made of it. `placeOf` is asked where a snapshot has no log that names it. */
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

/** Newest first. Each is read by itself, under the names that its files had. */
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

/** By the names that they had; a crash may have kept some from being renamed. */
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
 * All of them are read: what was set aside last need not be what holds the most. Nothing from before goes beyond a whole member,
 * unless it is another cluster's.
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
 * What a whole member holds is all that was committed before its view, also if that has no entries yet. Not what was set aside:
 * that may have been for what it lacks.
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

/** Of two that reach as far it is the one that knows the newer view. */
function knowsMore(one: Copy, other: Copy): boolean {
  const [reach, otherReach] = [reachOf(one), reachOf(other)];
  if (isBefore(otherReach, reach)) return true;
  return !isBefore(reach, otherReach) && (one.facts.view?.vid ?? 0) > (other.facts.view?.vid ?? 0);
}

/** `heed` is given places that damaged data speaks of. */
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

/** Of what stands before, between and behind what is damaged, what goes on furthest from a snapshot or from the beginning. */
function bestOf({ disk, aside }: Source, remnants: Remnants, damage: Damage): Copy | undefined {
  // A snapshot counts also where there is no log at all.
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
  // Of two that reach as far the later one knows more beside the log.
  return copies.reduce<Copy | undefined>(
    (best, one) => (best !== undefined && isBefore(reachOf(one), reachOf(best)) ? best : one),
    undefined,
  );
}

type Copy = Omit<Salvaged, "others" | "highest">;

type Place = Pick<Salvaged, "disk" | "aside">;

type Source = Place & { readonly placeOf: PlaceOfState };

/**
 * The newest segments without a gap; if no state can be made of them, those before the gap, and if not of those either, the
 * snapshot alone. `damage`: what was found first.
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
    // Of the beginning nothing can be read; but what follows it may know of a snapshot.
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
