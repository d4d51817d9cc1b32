// A corrupt log is never mistaken for a valid or a missing one.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { verify } from "../../../src/cli/offline/verification.ts";
import { ViewstampError } from "../../../src/kernel/protocol/errors.ts";
import type { DurableState } from "../../../src/kernel/protocol/storage.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { crc32 } from "../../../src/kernel/util/crc32.ts";
import { differenceOf } from "../protocol/arbitraries.ts";
import { CrashDisk, randomOf } from "./crash-disk.ts";
import { close, open, write } from "./drive.ts";
import { after, EMPTY, entriesFrom, type Happening, textOf } from "./model.ts";
import { assertChunks, at, filesOf, life, SMALL_SEGMENT, storageOn } from "./process-run.ts";

const corruption = suite("a corrupt log");

/** Opens the files with a byte changed in one; says whether the data was quarantined. */
async function openCorrupted(
  files: ReadonlyMap<string, Uint8Array>,
  name: string,
  place: number,
): Promise<DurableState> {
  const corrupt = new Map([...files].map(([one, bytes]) => [one, bytes.slice()]));
  const bytes = corrupt.get(name)!;
  bytes[place] = bytes[place]! ^ (1 << (place % 8));
  const storage = storageOn(new CrashDisk(corrupt));
  const state = await open(storage);
  await assertChunks(storage, state);
  return state;
}

corruption(
  "at any byte quarantines the data, unless only its mark is hit, or the end of a segment that another follows",
  async () => {
    for (const [happenings, segmentBytes, fileCount, everyNth] of [
      [life.slice(0, 5), 1 << 20, 1, 1],
      [life, SMALL_SEGMENT, 2, 1],
      [life.slice(0, 15), 400, 3, 5],
    ] as const) {
      const files = await filesOf(happenings, segmentBytes);
      assert.ok(files.size >= fileCount, [...files.keys()].join());
      const intact = textOf((happenings as readonly Happening[]).reduce(after, EMPTY));
      const lastLog = [...files.keys()]
        .filter((name) => name.startsWith("log-"))
        .sort()
        .at(-1)!;
      let kept = 0;
      for (const [name, bytes] of files) {
        for (let place = 0; place < bytes.length; place += everyNth) {
          const state = await openCorrupted(files, name, place);
          const isMark = name.startsWith("mark-");
          if (state.setAside === undefined) {
            kept++;
            assert.is(textOf(state), intact, `${name} at ${place}`);
          } else {
            assert.is(textOf({ ...state, setAside: undefined }), textOf(EMPTY), `${name} at ${place}`);
          }
          const isSealed = name !== lastLog && name.startsWith("log-") && place >= bytes.length - 70;
          assert.ok(isMark || isSealed || state.setAside !== undefined, `${name} at ${place} went unnoticed`);
        }
      }
      assert.ok(kept > 0 && kept < 300, `${kept} bytes may be hit`);
    }
  },
);

corruption("names the cluster that the data belonged to", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const state = await openCorrupted(files, "log-00000001", files.get("log-00000001")!.length - 200);
  assert.is(state.setAside?.clusterId, "c1");
  assert.match(state.setAside?.reason ?? "", "log-00000001 is corrupt at byte");
});

corruption("that hits the file of a missing, swapped or foreign segment or snapshot causes a quarantine", async () => {
  const files = await filesOf(life.slice(0, 15), 400);
  const logs = [...files.keys()].filter((name) => name.startsWith("log-")).sort();
  const snapshot = [...files.keys()].find((name) => name.startsWith("snapshot-"))!;
  assert.ok(logs.length >= 2);
  const reasonWith = async (change: (files: Map<string, Uint8Array>) => unknown): Promise<string> => {
    const changed = new Map(files);
    change(changed);
    return (await open(storageOn(new CrashDisk(changed)))).setAside?.reason ?? "taken as it was";
  };
  const other = await filesOf([...life.slice(0, 3), { kind: "append", entries: entriesFrom(at(0, 0), 1, 30, 100) }]);
  assert.match(await reasonWith((some) => some.delete(logs[0]!)), /missing|no snapshot/);
  assert.match(await reasonWith((some) => some.delete(logs.at(-1)!)), "is missing");
  assert.match(await reasonWith((some) => some.delete(snapshot)), "is missing");
  assert.match(await reasonWith((some) => logs.map((name) => some.delete(name))), "the log is missing");
  assert.match(await reasonWith((some) => some.set(logs[0]!, files.get(logs[1]!)!)), /was written as/);
  assert.match(await reasonWith((some) => some.set(snapshot, files.get(logs[0]!)!)), snapshot);
  assert.match(await reasonWith((some) => some.set(logs.at(-1)!, other.get("log-00000001")!)), /was written as/);
  // Of the same number, from another directory.
  const foreign = { kind: "identity", incarnation: "fedcba9876543210", clusterId: "c1" } as const;
  const alike = await filesOf([foreign, foreign, ...life.slice(2, 15)], 400);
  const shared = logs.slice(1).filter((name) => alike.has(name));
  assert.ok(shared.length > 0, "both have such a segment");
  assert.match(await reasonWith((some) => some.set(shared[0]!, alike.get(shared[0]!)!)), /does not continue|damaged/);
});

corruption("by blocks in the place of others is noticed, though each is whole", async () => {
  const promises = Array.from({ length: 6 }, (_, round): Happening => {
    return { kind: "promised", instance: 1, ballot: { round, node: "a" } };
  });
  const name = "log-00000001";
  const bytes = (await filesOf(promises, 1 << 20)).get(name)!;
  const blocks = blocksOf(bytes).filter(({ length }) => length > 32);
  for (let index = 1; index + 1 < blocks.length; index++) {
    const [one, other] = [blocks[index]!, blocks[index + 1]!];
    assert.is(one.length, other.length);
    const changed = bytes.slice();
    changed.copyWithin(one.start, other.start, other.start + other.length);
    const state = await open(storageOn(new CrashDisk(new Map([[name, changed]]))));
    assert.match(state.setAside?.reason ?? "", "corrupt at byte");
  }
});

/** The blocks after the head of an intact file. */
function blocksOf(bytes: Uint8Array): { readonly start: number; readonly length: number }[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const blocks: { start: number; length: number }[] = [];
  for (let start = 20; start < bytes.length; start += blocks.at(-1)!.length) {
    blocks.push({ start, length: 32 + view.getUint32(start + 4) });
  }
  return blocks;
}

corruption("after the last acknowledged record, or without any, is cut off", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const name = "log-00000001";
  const bytes = files.get(name)!;
  for (const garbage of [new Uint8Array(1), new Uint8Array(5000), new Uint8Array(100).fill(255), bytes.slice(0, 60)]) {
    const disk = new CrashDisk(new Map([[name, Uint8Array.from([...bytes, ...garbage])]]));
    const first = storageOn(disk, 1 << 20);
    const state = await open(first);
    assert.is(textOf(state), textOf(life.slice(0, 5).reduce(after, EMPTY)));
    await write(first, { kind: "truncate", seqno: 3 });
    await close(first);
    assert.is((await open(storageOn(disk, 1 << 20))).entries.length, 3);
  }
});

corruption("leaves the corrupt files under another name, and the note survives any crash", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const corrupt = files.get("log-00000001")!.slice();
  corrupt[100] = corrupt[100]! ^ 1;
  for (let crashAt = 1; crashAt < 40; crashAt++) {
    for (let seed = 0; seed < 3; seed++) {
      const disk = new CrashDisk(new Map([["log-00000001", corrupt]]));
      disk.crashAt = crashAt;
      await Promise.race([disk.crashed, open(storageOn(disk))]);
      const left = disk.afterCrash(randomOf(crashAt * 3 + seed));
      const state = await open(storageOn(left));
      assert.ok(state.setAside !== undefined && state.identity === undefined, `crash at ${crashAt}`);
      assert.ok([...left.contents.keys()].some((name) => /^aside-\d+-log-00000001$/.test(name)));
    }
  }
});

corruption("of the note, or its loss, does nothing to data that has begun since", async () => {
  const disk = new CrashDisk(new Map([["log-00000001", new Uint8Array(100)]]));
  const first = storageOn(disk);
  await open(first);
  await write(first, { kind: "identity", incarnation: "i", clusterId: "c9" });
  await write(first, { kind: "append", entries: entriesFrom(at(0, 0), 1, 3) });
  await close(first);
  const note = disk.contents.get("set-aside")!.slice();
  note[30] = note[30]! ^ 1;
  const bad = new Map([...disk.contents, ["set-aside", note]]);
  const lost = new Map([...disk.contents].filter(([name]) => name !== "set-aside"));
  for (const files of [bad, lost]) {
    const left = new CrashDisk(files);
    for (const start of [1, 2]) {
      const storage = storageOn(left);
      const { setAside, identity, entries } = await open(storage);
      assert.equal([setAside, identity?.incarnation, entries.length], [undefined, "i", 3], `start ${start}`);
      await close(storage);
    }
    const { verdict, reason } = await runAsync(verify(left, () => {}));
    assert.equal([verdict, reason], ["sound", "all data is intact"]);
    // What was quarantined last has the highest number: a log under an old name belongs to that.
    const older = new Map([...left.contents].filter(([name]) => !name.startsWith("log-")));
    for (const [name, bytes] of await filesOf(life.slice(0, 5), 1 << 20)) older.set(name, bytes);
    assert.ok((await open(storageOn(new CrashDisk(older)))).setAside !== undefined);
  }
});

corruption("of the note, or its loss, quarantines everything again where nothing has begun", async () => {
  const disk = new CrashDisk(new Map([["log-00000001", new Uint8Array(100)]]));
  const first = storageOn(disk);
  assert.ok((await open(first)).setAside !== undefined);
  await write(first, { kind: "identity", incarnation: "i", clusterId: "c9" });
  await close(first);
  const note = disk.contents.get("set-aside")!.slice();
  note[30] = note[30]! ^ 1;
  const bad = new Map([...disk.contents, ["set-aside", note]]);
  const lost = new Map([...disk.contents].filter(([name]) => name !== "set-aside"));
  for (const [files, reason] of [
    [bad, "set-aside is corrupt"],
    [lost, "the note that describes the quarantined data is missing"],
  ] as const) {
    const { setAside } = await open(storageOn(new CrashDisk(files)));
    assert.equal(setAside, { clusterId: "c9", reason }, "of which cluster it is the log still says");
  }
});

corruption("is not what a later format is: that is refused and left alone", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const bytes = files.get("log-00000001")!.slice();
  bytes[7] = 4;
  new DataView(bytes.buffer).setUint32(16, crc32(bytes, 0, 16));
  const disk = new CrashDisk(new Map([["log-00000001", bytes]]));
  const error = await open(storageOn(disk)).catch((fault: unknown) => fault);
  assert.ok(error instanceof ViewstampError && error.code === "StorageFailed");
  assert.match((error as Error).message, "written by a newer version");
  assert.equal([...disk.contents.keys()], ["log-00000001"]);
  assert.is(differenceOf(disk.contents.get("log-00000001")!, bytes), "");
});

corruption.run();
