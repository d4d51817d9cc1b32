// Segments of format 3, which may end in zeros.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Verification, verify } from "../../../src/cli/offline/verification.ts";
import type { DiskReader } from "../../../src/kernel/storage/disk.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { CrashDisk } from "./crash-disk.ts";
import { close, open, write } from "./drive.ts";
import { entriesFrom } from "./model.ts";
import { at, paddedDisk, storageOn } from "./process-run.ts";

const PADDING = 4000;
const LARGE = 1 << 20;
const FIRST = "log-00000001";

async function started(given?: CrashDisk, segmentBytes = LARGE, paddingBytes = PADDING) {
  const disk = given ?? (await paddedDisk());
  const storage = storageOn(disk, segmentBytes, paddingBytes);
  let end = (await open(storage)).entries.length;
  const append = async (count = 1) => {
    for (let done = 0; done < count; done++)
      await write(storage, { kind: "append", entries: entriesFrom(at(end === 0 ? 0 : 1, end++), 1, 1, 40) });
  };
  const segments = () => [...disk.contents].filter(([name]) => name.startsWith("log-")).sort();
  const formats = () => segments().map(([, bytes]) => bytes[7]);
  return { disk, storage, append, formats, size: () => disk.contents.get(FIRST)!.length };
}

function verified(disk: DiskReader): Promise<Verification> {
  return runAsync(verify(disk, () => {}));
}

const entriesIn = async (disk: CrashDisk) => (await open(storageOn(disk, LARGE, PADDING))).entries.length;

test("small writes do not grow the file, and a clean stop cuts the padding off", async () => {
  const [padded, plain] = [await started(), await started(new CrashDisk(), LARGE, 0)];
  await padded.append();
  const size = padded.size();
  await padded.append(19);
  assert.is(padded.size(), size);
  await close(padded.storage);
  await plain.append(20);
  assert.equal([padded.size(), padded.formats(), plain.formats()], [plain.size(), [3], [2]]);
});

test("after a kill the padding is neither torn nor corruption, but bytes in it are torn and zeroed data is corruption", async () => {
  const { disk, append, size } = await started();
  await append(3);
  const changed = (change: (bytes: Uint8Array) => void) => {
    const bytes = disk.contents.get(FIRST)!.slice();
    change(bytes);
    return new CrashDisk(disk.contents.set(FIRST, bytes));
  };
  const seen = async (left: CrashDisk) => {
    const { verdict, files } = await verified(left);
    return [verdict, files.find(({ name }) => name === FIRST)?.state, await entriesIn(left)];
  };
  assert.equal(await seen(changed(() => {})), ["sound", "sound", 3]);
  assert.equal(await seen(changed((bytes) => bytes.fill(1, size() - 9, size() - 8))), ["torn", "torn", 3]);
  assert.equal(await seen(changed((bytes) => bytes.fill(0, size() - PADDING))), ["damaged", "damaged", 0]);
  const unmarked = await verified(new CrashDisk(new Map([[FIRST, disk.contents.get(FIRST)!]])));
  assert.match(unmarked.reason, "may have been acknowledged");
});

test("the data of a running node is sound, although it overwrites and extends padding that has just been read", async () => {
  for (const perRead of [1, 2, 7]) {
    const { disk, append } = await started();
    await append(3);
    let reads = 0;
    const read: DiskReader["read"] = (name, offset, length, done) =>
      disk.read(name, offset, length, async (error, bytes) => {
        if (name === FIRST && reads++ < 30) await append(perRead);
        done(error, bytes);
      });
    const { verdict, reason } = await verified({ name: disk.name, list: (done) => disk.list(done), read });
    assert.equal([verdict, reason], ["sound", "all data is intact"]);
  }
});

test("a block that is read wrongly once, and then rightly, costs none of the entries after it", async () => {
  const { disk, storage, append } = await started();
  await append(20);
  await close(storage);
  const flaky = new CrashDisk(disk.contents);
  const read = flaky.read.bind(flaky);
  let flips = 0;
  flaky.read = (name, offset, length, done) =>
    read(name, offset, length, (error, bytes) => {
      const isHit = name === FIRST && offset > 20 && flips++ === 0;
      done(error, isHit ? bytes!.map((byte, index) => (index === 400 ? byte ^ 1 : byte)) : bytes);
    });
  assert.is(await entriesIn(flaky), 20);
  assert.ok(flips > 0);
});

test("a new directory has format 2 until its log gets enough writes", async () => {
  const { append, formats } = await started(new CrashDisk());
  await append();
  assert.equal(formats(), [2]);
  await append(20);
  assert.equal(formats(), [2, 3]);
});

test("a disk without space for the padding still takes the log", async () => {
  const { disk, append, size } = await started();
  let appends = 0;
  disk.code = "ENOSPC";
  disk.fails = (operation) => operation.startsWith("append") && ++appends === 2;
  await append(3);
  assert.ok(appends > 2 && size() < PADDING);
  assert.is(await entriesIn(disk.afterKill()), 3);
});

test("data of format 2 goes on in format 3, and loses nothing", async () => {
  const old = await started(new CrashDisk(), 300, 0);
  await old.append(2);
  await close(old.storage);
  const { disk, append, formats } = await started(old.disk, 300);
  await append(20);
  assert.is(formats().at(-1), 3);
  assert.is(await entriesIn(disk.afterKill()), 22);
});

test.run();
