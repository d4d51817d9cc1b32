// A salvage of corrupt data gives everything before the corruption unchanged, or nothing.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Salvaged, salvage } from "../../../src/cli/offline/salvage.ts";
import type { DurableState } from "../../../src/kernel/protocol/storage.ts";
import type { Viewstamp } from "../../../src/kernel/protocol/view.ts";
import { viewstampOfState } from "../../../src/kernel/rsm/state/state-chunks.ts";
import { HEAD_BYTES } from "../../../src/kernel/storage/blocks.ts";
import { numberAbove, takeInventory } from "../../../src/kernel/storage/names.ts";
import { readChunk } from "../../../src/kernel/storage/snapshot-reader.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { sample } from "../../harness/seeds.ts";
import { differenceOf } from "../../kernel/protocol/arbitraries.ts";
import { hexOf } from "../../kernel/protocol/hex.ts";
import { CrashDisk } from "../../kernel/storage/crash-disk.ts";
import { close, codeOf, open, perform, setAside, write } from "../../kernel/storage/drive.ts";
import {
  after,
  chunkOf,
  EMPTY,
  entriesFrom,
  type Happening,
  single,
  viewNumbered,
} from "../../kernel/storage/model.ts";
import { at, filesOf, life, SMALL_SEGMENT, storageOn } from "../../kernel/storage/process-run.ts";

type Files = ReadonlyMap<string, Uint8Array>;

function salvaged(files: Files, placeOf = viewstampOfState): Promise<Salvaged | Error> {
  return runAsync(salvage(new CrashDisk(files), placeOf)).catch((error) => error);
}

/** The end of the log and its entries, from the snapshot's place on if it has one. */
function textOf(base: { readonly seqno: number }, entries: DurableState["entries"]): string {
  const after = entries.filter(({ seqno }) => seqno > base.seqno);
  return `${base.seqno}: ${after.map(({ bytes }) => hexOf(bytes)).join()}`;
}

const test = suite("salvage");

test("gives all of sound data", async () => {
  for (const [happenings, segmentBytes] of [
    [life, SMALL_SEGMENT],
    [life.slice(0, 15), 400],
    [life.slice(0, 5), 1 << 20],
  ] as const) {
    const expected = (happenings as readonly Happening[]).reduce(after, EMPTY);
    const found = (await salvaged(await filesOf(happenings, segmentBytes))) as Salvaged;
    assert.is(found.corruption, undefined);
    const base = expected.snapshot?.at ?? expected.base;
    assert.is(textOf(found.base, found.entries), textOf(base, expected.entries));
    assert.equal([found.facts.view?.vid, found.facts.identity], [expected.view?.vid, expected.identity]);
    for (let index = 0; index < (expected.snapshot?.chunks ?? 0); index++) {
      const chunk = await runAsync(readChunk(found.disk, found.snapshot!, index));
      assert.is(differenceOf(chunk, chunkOf(expected.snapshot!.at, index)), "");
    }
  }
});

test("gives a state that was once, wherever a byte is changed, also after the data was quarantined", async () => {
  const states = new Set<string>([textOf(EMPTY.base, [])]);
  let reached = EMPTY;
  const happenings = life.slice(0, 15);
  for (const what of happenings.flatMap(single)) {
    reached = after(reached, what);
    for (const base of [reached.base, reached.snapshot?.at ?? reached.base]) states.add(textOf(base, reached.entries));
    if (reached.snapshot !== undefined) states.add(textOf(reached.snapshot.at, []));
  }
  const files = await filesOf(happenings, 400);
  let given = 0;
  for (const [name, bytes] of files) {
    for (let place = 0; place < bytes.length; place += sample(23, 5)) {
      const corrupt = new Map([...files].map(([one, content]) => [one, content.slice()]));
      corrupt.get(name)![place]! ^= 1 << (place % 8);
      const disk = new CrashDisk(new Map([...corrupt].map(([one, content]) => [one, content.slice()])));
      const storage = storageOn(disk);
      const { setAside } = await open(storage);
      await close(storage);
      const direct = await salvaged(corrupt);
      const aside = await salvaged(disk.contents);
      const context = `${name} at ${place}`;
      if (direct instanceof Error) {
        assert.instance(aside, Error, context);
        continue;
      }
      assert.not.instance(aside, Error, context);
      given++;
      assert.ok(
        states.has(textOf(direct.base, direct.entries)),
        `${context}: ${direct.base.seqno}, ${direct.corruption}`,
      );
      assert.is(direct.corruption !== undefined, setAside !== undefined, context);
      const fromQuarantine = aside as Salvaged;
      assert.is(textOf(fromQuarantine.base, fromQuarantine.entries), textOf(direct.base, direct.entries), context);
      assert.equal(
        [fromQuarantine.quarantine !== undefined, fromQuarantine.corruption],
        [setAside !== undefined, direct.corruption],
        context,
      );
    }
  }
  assert.ok(given > 100, `${given} could be read`);
});

test("gives all that stands before a segment that is corrupt at its head, empty, or missing", async () => {
  const happenings = [...life.slice(0, 5), ...manyViews(20)];
  const files = await filesOf(happenings, 400);
  const logs = [...files.keys()].filter((name) => name.startsWith("log-")).sort();
  assert.ok(logs.length >= 4, logs.join());
  for (const spoil of ["damaged", "empty", "missing"] as const) {
    for (let index = 1; index < logs.length; index++) {
      const spoilt = new Map(files);
      if (spoil === "missing") spoilt.delete(logs[index]!);
      else
        spoilt.set(
          logs[index]!,
          spoil === "empty" ? new Uint8Array(0) : files.get(logs[index]!)!.map((byte) => byte ^ 1),
        );
      const found = (await salvaged(spoilt)) as Salvaged;
      assert.not.instance(found, Error, `${spoil} ${index}: ${String(found)}`);
      assert.ok(found.corruption !== undefined);
      assert.is(found.entries.length, 7, `${spoil} ${index}`);
      const before = await salvaged(new Map(logs.slice(0, index).map((name) => [name, files.get(name)!])));
      assert.equal([found.facts.view?.vid, found.entries.length], [(before as Salvaged).facts.view?.vid, 7]);
    }
    const headless = new Map(files).set(logs[0]!, new Uint8Array(0));
    assert.instance(await salvaged(headless), Error, "without its beginning it is nothing");
  }
});

function manyViews(count: number): Happening[] {
  return Array.from({ length: count }, (_, index) => ({ kind: "view", view: viewNumbered(index + 2) }));
}

test("gives at least the snapshot where the beginning of the log is corrupt, or missing", async () => {
  const more = [12, 17, 22, 27, 32].map(
    (seqno): Happening => ({ kind: "append", entries: entriesFrom(at(1, seqno), 1, 5, 60) }),
  );
  const begun = [...life.slice(0, 3), { kind: "append", entries: entriesFrom(at(0, 0), 1, 12, 40) } as const];
  const saved = [{ kind: "saved", at: at(1, 8), chunks: 2 } as const, { kind: "base", at: at(1, 8) } as const];
  const files = await filesOf([...begun, ...saved, ...more], 400);
  const logs = [...files.keys()].filter((name) => name.startsWith("log-")).sort();
  assert.ok(logs.length >= 4, logs.join());
  const reached: number[] = [];
  for (let index = 0; index < logs.length; index++) {
    for (const spoil of ["damaged", "missing"] as const) {
      const spoilt = new Map(files);
      if (spoil === "missing") spoilt.delete(logs[index]!);
      else spoilt.set(logs[index]!, files.get(logs[index]!)!.slice(0, 30));
      const found = (await salvaged(spoilt)) as Salvaged;
      const context = `${logs[index]} ${spoil}: ${found instanceof Error ? found.message : found.corruption}`;
      assert.not.instance(found, Error, context);
      assert.equal(found.base, found.snapshot?.note.at ?? at(0, 0), context);
      assert.ok(found.corruption !== undefined && found.facts.identity?.clusterId === "c1", context);
      const places = found.entries.map(({ seqno }) => seqno);
      assert.equal(
        places,
        places.map((_, place) => found.base.seqno + 1 + place),
        context,
      );
      reached.push(places.at(-1) ?? found.base.seqno);
    }
  }
  assert.equal(reached.slice(0, 2), [8, 8], "without its beginning there is nothing to go on from but the snapshot");
  assert.ok(reached.slice(2).every((place) => place >= 12) && reached.at(-1)! > 20, reached.join());
});

test("finds the snapshot where the log that names it is corrupt before that, and keeps the entries that still follow it", async () => {
  const saved = (seqno: number): Happening[] => [
    { kind: "saved", at: at(1, seqno), chunks: 2 },
    { kind: "base", at: at(1, seqno) },
  ];
  const append = (after: number, count: number): Happening => ({
    kind: "append",
    entries: entriesFrom(after === 0 ? at(0, 0) : at(1, after), 1, count, 40),
  });
  const begun = [...life.slice(0, 3), append(0, 8), ...saved(4), append(8, 8)];
  const files = await filesOf([...begun, append(16, 8), ...saved(12), append(24, 8)], 1 << 20);
  const name = "log-00000001";
  assert.equal([...files.keys()].filter((one) => !one.startsWith("mark")).sort(), [name, "snapshot-00000003"]);
  const place = (await filesOf(begun, 1 << 20)).get(name)!.length + 40;
  const found = (await salvaged(new Map(files).set(name, flipped(files.get(name)!, place)))) as Salvaged;
  assert.not.instance(found, Error, String(found));
  assert.equal([found.base, found.snapshot?.note.number], [at(1, 12), 3]);
  assert.equal(
    found.entries.map(({ seqno }) => seqno),
    [13, 14, 15, 16],
  );
  const early = (await salvaged(new Map(files).set(name, flipped(files.get(name)!, 600)))) as Salvaged;
  assert.equal([early.base, early.entries[0]?.seqno, early.entries.at(-1)?.seqno], [at(1, 12), 13, 32]);
});

test("goes on behind corruption from the snapshot, and does without one that is corrupt or not named", async () => {
  const saved: Happening[] = [
    { kind: "saved", at: at(1, 8), chunks: 2 },
    { kind: "base", at: at(1, 8) },
  ];
  const append = (after: Viewstamp, count: number): Happening => ({
    kind: "append",
    entries: entriesFrom(after, 1, count, 40),
  });
  const begun = [...life.slice(0, 3), append(at(0, 0), 4), append(at(1, 4), 8)];
  const files = await filesOf([...begun, ...saved, append(at(1, 12), 8)], 1 << 20);
  const [log, snapshot] = ["log-00000001", "snapshot-00000002"];
  assert.equal([...files.keys()].filter((one) => !one.startsWith("mark")).sort(), [log, snapshot]);
  const bytes = files.get(log)!;
  const lengthOf = async (happenings: readonly Happening[]): Promise<number> =>
    (await filesOf(happenings, 1 << 20)).get(log)!.length;
  const [fourth, twelfth, named] = await Promise.all([begun.slice(0, -1), begun, [...begun, ...saved]].map(lengthOf));
  for (let place = 0; place < bytes.length; place += 3) {
    const found = (await salvaged(new Map(files).set(log, flipped(bytes, place)))) as Salvaged;
    const context = `at ${place} of ${bytes.length}: ${found instanceof Error ? found.message : found.corruption}`;
    assert.not.instance(found, Error, context);
    const last = (found.entries.at(-1) ?? found.base).seqno;
    // What follows the snapshot stands from the fifth entry on.
    if (place < fourth!) assert.is(last, 20, context);
    else if (place < twelfth!) assert.is(last, 8, context);
    else assert.is(last, place < named! && last === 20 ? 20 : 12, context);
    if (place >= HEAD_BYTES) assert.is(found.facts.identity?.clusterId !== undefined || place < fourth!, true, context);
  }
  const without = (await salvaged(new Map(files).set(snapshot, flipped(files.get(snapshot)!, 70)))) as Salvaged;
  assert.not.instance(without, Error, String(without));
  assert.equal([without.snapshot, without.base, without.entries.length], [undefined, at(0, 0), 20]);
});

test("keeps what follows the newest snapshot, though the log begins at the place of the one before", async () => {
  const append = (after: Viewstamp, count: number): Happening => ({
    kind: "append",
    entries: entriesFrom(after, 1, count, 40),
  });
  const saved = (seqno: number): Happening => ({ kind: "saved", at: at(1, seqno), chunks: 2 });
  const begun = [...life.slice(0, 3), append(at(0, 0), 8), saved(4)];
  const later: Happening[] = [append(at(1, 12), 4), saved(12), { kind: "base", at: at(1, 4) }, append(at(1, 16), 8)];
  const files = await filesOf([...begun, append(at(1, 8), 4), ...later], 1 << 20);
  const name = "log-00000001";
  // What was appended between the two snapshots.
  const place = (await filesOf(begun, 1 << 20)).get(name)!.length + 40;
  const found = (await salvaged(new Map(files).set(name, flipped(files.get(name)!, place)))) as Salvaged;
  assert.not.instance(found, Error, String(found));
  assert.equal([found.base, found.entries.at(-1)?.seqno], [at(1, 12), 24]);
});

test("knows the view that stands behind the corruption, though no entry does", async () => {
  const entries = entriesFrom(at(0, 0), 1, 8, 40);
  const begun: Happening[] = [
    ...life.slice(0, 2),
    { kind: "append", entries },
    { kind: "saved", at: at(1, 8), chunks: 2 },
  ];
  const files = await filesOf(
    [...begun, { kind: "base", at: at(1, 8) }, { kind: "view", view: viewNumbered(4) }],
    1 << 20,
  );
  const name = "log-00000001";
  const place = (await filesOf(life.slice(0, 2), 1 << 20)).get(name)!.length + 40;
  const found = (await salvaged(new Map(files).set(name, flipped(files.get(name)!, place)))) as Salvaged;
  assert.not.instance(found, Error, String(found));
  assert.equal([found.base, found.facts.view?.vid], [at(1, 8), 4]);
});

test("finds a whole snapshot though the only record that names it is corrupt, and keeps what follows it", async () => {
  const append = (after: Viewstamp, count: number): Happening => ({
    kind: "append",
    entries: entriesFrom(after, 1, count, 40),
  });
  const saved: Happening[] = [
    { kind: "saved", at: at(1, 8), chunks: 2 },
    { kind: "base", at: at(1, 8) },
  ];
  const placeOf = (first: Uint8Array): Viewstamp => at(1, first[0]!);
  // One was caught up, so that its log begins with the snapshot; the other has lost the beginning of its log.
  const caughtUp = await filesOf([...life.slice(0, 2), ...saved, append(at(1, 8), 4)], 1 << 20);
  const begun = [...life.slice(0, 3), append(at(0, 0), 6), append(at(1, 6), 6)];
  const compacted = await filesOf([...begun, append(at(1, 12), 2), ...saved, append(at(1, 14), 2)], 400);
  const entriesFound = async (files: Files, name: string): Promise<Set<number>> => {
    const ends = new Set<number>();
    for (let place = 0; place < files.get(name)!.length; place += 5) {
      const found = (await salvaged(new Map(files).set(name, flipped(files.get(name)!, place)), placeOf)) as Salvaged;
      const context = `${name} at ${place}: ${found instanceof Error ? found.message : found.corruption}`;
      assert.not.instance(found, Error, context);
      assert.equal(found.base, at(1, 8), context);
      if (name !== "log-00000001") assert.is(found.facts.identity?.clusterId, "c1", context);
      ends.add(found.entries.at(-1)?.seqno ?? 8);
    }
    return ends;
  };
  assert.equal([...(await entriesFound(caughtUp, "log-00000001"))], [12, 8]);
  const last = [...compacted.keys()].filter((name) => name.startsWith("log-")).sort();
  assert.equal(last, ["log-00000002", "log-00000003"]);
  assert.equal([...(await entriesFound(compacted, last[0]!))], [16, 8, 12]);
  // Whether the two behind the corruption follow these is not known.
  assert.equal([...(await entriesFound(compacted, last[1]!))], [14]);
});

function flipped(bytes: Uint8Array, place: number): Uint8Array {
  return bytes.map((byte, index) => (index === place ? byte ^ 1 : byte));
}

test("of a log with a foreign segment behind a gap gives the log", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const other = await filesOf(life.slice(0, 3), 1 << 20);
  const found = (await salvaged(new Map(files).set("log-00000007", other.get("log-00000001")!))) as Salvaged;
  assert.is(found.entries.length, 7);
  assert.match(found.corruption ?? "", "log-00000007 was written as log-00000001");
});

test("gives all of data whose quarantine was interrupted, at whichever file", async () => {
  const files = await filesOf(life.slice(0, 15), 400);
  const whole = (await salvaged(files)) as Salvaged;
  for (let spared = 0; spared <= files.size; spared++) {
    const disk = new CrashDisk(new Map([...files].map(([name, bytes]) => [name, bytes.slice()])));
    const storage = storageOn(disk);
    await open(storage);
    let renames = 0;
    const aside = numberAbove(takeInventory([...disk.contents].map(([name]) => ({ name, bytes: 0 }))));
    // The first gives the note its name.
    disk.fails = (operation) => operation === "rename" && renames++ > spared;
    const fault = await codeOf(setAside(storage, "why", "c1"));
    assert.is(fault, spared < files.size ? "StorageFailed" : "none");
    const found = (await salvaged(disk.contents)) as Salvaged;
    assert.not.instance(found, Error, `${spared} renamed: ${String(found)}`);
    assert.is(textOf(found.base, found.entries), textOf(whole.base, whole.entries));
    assert.equal(
      [found.quarantine, found.corruption, found.snapshot?.note.at],
      [aside, undefined, whole.snapshot?.note.at],
    );
    const chunk = await runAsync(readChunk(found.disk, found.snapshot!, 0));
    assert.is(differenceOf(chunk, chunkOf(whole.snapshot!.note.at, 0)), "");
  }
});

/** A node's data after it was quarantined twice: first with entries, then with nothing but an identity. */
async function quarantinedTwice(): Promise<CrashDisk> {
  const disk = new CrashDisk(await filesOf(life.slice(0, 4), 1 << 20));
  const first = storageOn(disk, 1 << 20);
  await open(first);
  await setAside(first, "first", "c1");
  const second = storageOn(disk, 1 << 20);
  await open(second);
  await write(second, { kind: "identity", incarnation: "i2", clusterId: "c1" });
  await setAside(second, "second", "c1");
  return disk;
}

test("takes of all that was quarantined what reaches furthest, also without the note, and names the others", async () => {
  const disk = await quarantinedTwice();
  const corruptNote = new Map([...disk.contents].map(([name, bytes]) => [name, bytes.slice()]));
  corruptNote.get("set-aside")![30]! ^= 1;
  const withoutNote = new Map(disk.contents);
  withoutNote.delete("set-aside");
  for (const files of [disk.contents, corruptNote, withoutNote]) {
    const found = (await salvaged(files)) as Salvaged;
    assert.not.instance(found, Error, String(found));
    assert.equal([found.quarantine, found.entries.length, found.facts.view?.vid], [2, 7, 1]);
    assert.equal(
      found.others.filter(({ quarantine }) => quarantine !== undefined),
      [{ quarantine: 3, vid: 0, through: { vid: 0, seqno: 0 } }],
    );
  }
});

test("takes what was quarantined rather than a log that has not come as far, and a member's log rather than that", async () => {
  const disk = await quarantinedTwice();
  const third = storageOn(disk, 1 << 20);
  await open(third);
  await write(third, { kind: "identity", incarnation: "i3", clusterId: "c1" }, { kind: "view", view: viewNumbered(2) });
  const told = (await salvaged(disk.contents)) as Salvaged;
  assert.equal([told.quarantine, told.entries.length], [2, 7], "it knows a newer view, and holds nothing");
  await write(third, { kind: "append", entries: entriesFrom(at(0, 0), 1, 3) });
  const begun = (await salvaged(disk.contents)) as Salvaged;
  assert.equal([begun.quarantine, begun.entries.length], [2, 7]);
  assert.equal(begun.others.at(-1), { quarantine: undefined, vid: 2, through: at(1, 3) });
  await write(third, { kind: "view", view: viewNumbered(3, "i3") });
  const member = (await salvaged(disk.contents)) as Salvaged;
  assert.equal(
    [member.quarantine, member.entries.length],
    [undefined, 3],
    "the others had dropped what was not committed",
  );
});

test("gives what stands behind a missing segment, and all that stands before it, also where the log was compacted", async () => {
  const happenings: readonly Happening[] = [
    { kind: "identity", incarnation: "i1", clusterId: "c1" },
    { kind: "view", view: viewNumbered(1) },
    { kind: "append", entries: entriesFrom(at(0, 0), 1, 20, 30) },
    { kind: "saved", at: at(1, 10), chunks: 1 },
    { kind: "append", entries: entriesFrom(at(1, 20), 1, 20, 30) },
    { kind: "saved", at: at(1, 40), chunks: 1 },
    { kind: "base", at: at(1, 10) },
    { kind: "append", entries: entriesFrom(at(1, 40), 1, 20, 30) },
  ];
  const files = await filesOf(happenings, 700);
  const logs = [...files.keys()].filter((name) => name.startsWith("log-"));
  assert.ok(logs.length > 2);
  const through = async (some: Files): Promise<number> => {
    const found = (await salvaged(some)) as Salvaged;
    return (found.entries.at(-1) ?? found.base).seqno;
  };
  assert.is(await through(files), 60);
  for (const gone of logs.slice(0, -1)) {
    const left = new Map(files);
    left.delete(gone);
    assert.is(await through(left), 60, `without ${gone}`);
  }
  const grown = await filesOf([happenings[0]!, happenings[1]!, happenings[2]!, happenings[4]!], 700);
  const [first = "", second = ""] = [...grown.keys()].filter((name) => name.startsWith("log-"));
  const before = await through(new Map([[first, grown.get(first)!]]));
  grown.delete(second);
  assert.ok(before > 0);
  assert.is(await through(grown), before, "there is no snapshot: only what is before the gap is of use");
});

test("notices that a segment has lost its end between two writes, and keeps what follows a snapshot behind it", async () => {
  const beginning = { kind: "append", entries: entriesFrom(at(0, 0), 1, 20, 30) } as const;
  const happenings: readonly Happening[] = [
    { kind: "view", view: viewNumbered(1) },
    beginning,
    { kind: "view", view: viewNumbered(2) },
    { kind: "truncate", seqno: 15 },
    { kind: "append", entries: entriesFrom(at(1, 15), 2, 5, 30) },
    { kind: "append", entries: entriesFrom(at(2, 20), 2, 5, 30) },
    { kind: "append", entries: entriesFrom(at(2, 25), 2, 5, 30) },
  ];
  const lastOf = (found: Salvaged | Error): Viewstamp | undefined =>
    found instanceof Error ? undefined : (found.entries.at(-1) ?? found.base);
  const ends = new Set<string>();
  for (const saved of [undefined, { kind: "saved", at: at(2, 20), chunks: 1 } as const]) {
    const files = await filesOf([...happenings.slice(0, 5), ...(saved ? [saved] : []), ...happenings.slice(5)], 1500);
    const bytes = files.get("log-00000001")!;
    const sizes = new DataView(bytes.buffer, bytes.byteOffset);
    for (let end = HEAD_BYTES; end < bytes.length; end += 32 + sizes.getUint32(end + 4)) {
      const found = await salvaged(new Map(files).set("log-00000001", bytes.slice(0, end)));
      const { vid = 0, seqno = 0 } = lastOf(found) ?? {};
      if (saved === undefined) ends.add(`${vid}.${seqno}`);
      else assert.is(`${vid}.${seqno}`, "2.30", `cut at ${end}`);
    }
  }
  assert.equal(
    [...ends].filter((end) => !["0.0", "1.20", "1.15", "2.20", "2.30"].includes(end)),
    [],
  );
  assert.ok(ends.has("1.20") && ends.has("1.15"));
});

test("takes what a learner has come to rather than data that was quarantined for what it lacks", async () => {
  const identity = { kind: "identity", incarnation: "i1", clusterId: "c1" } as const;
  const view = { kind: "view", view: viewNumbered(2, "i1") } as const;
  const old = await filesOf([identity, view, { kind: "append", entries: entriesFrom(at(0, 0), 1, 9, 30) }]);
  const disk = new CrashDisk(old);
  const member = storageOn(disk);
  await open(member);
  await setAside(member, "entries through 15 are missing from a member's log", "c1");
  const learner = storageOn(disk);
  await open(learner);
  await perform(learner, [
    { ...identity, incarnation: "i2" },
    view,
    { kind: "saved", at: at(1, 15), chunks: 1 },
    { kind: "base", at: at(1, 15) },
    { kind: "append", entries: entriesFrom(at(1, 15), 1, 5, 30) },
  ]);
  await close(learner);
  const found = (await salvaged(disk.contents)) as Salvaged;
  assert.equal([found.quarantine, found.entries.at(-1)?.seqno], [undefined, 20]);
});

test("gives nothing where nothing is", async () => {
  assert.match(((await salvaged(new Map())) as Error).message, "there is no data");
});

test.run();
