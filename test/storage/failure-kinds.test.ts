// Corruption, an I/O error and a bug of ours are three different things, at whichever step they strike.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { salvage } from "../../src/offline/salvage.ts";
import { verify } from "../../src/offline/verification.ts";
import { tryDecoding, Unreadable } from "../../src/storage/errors.ts";
import { runAsync } from "../../src/storage/steps.ts";
import { CrashDisk } from "./crash-disk.ts";
import { close, open, perform, setAside } from "./drive.ts";
import { textOf } from "./model.ts";
import { filesOf, life, storageOn } from "./process-run.ts";

/** Sound data in several shapes: with a snapshot, with a torn end, and beside quarantined files. */
async function soundDirectories() {
  const whole = await filesOf(life.slice(0, 15));
  const last = [...whole.keys()].findLast((name) => name.startsWith("log-"));
  const torn = new Map(whole).set(last, Uint8Array.from([...whole.get(last), 1, 2, 3]));
  const disk = new CrashDisk(whole);
  const storage = storageOn(disk);
  await open(storage);
  await setAside(storage, "a test", "c1");
  await open(storage);
  await perform(storage, life.slice(0, 11));
  await close(storage);
  return [whole, torn, disk.contents];
}

/** A disk whose operation number `step` fails. */
function failingAt(files, step: number, error: Error): CrashDisk {
  const disk = new CrashDisk(files);
  disk.fails = () => {
    if (disk.operations === step) throw error;
    return false;
  };
  return disk;
}

/** A disk whose read number `step` gives no bytes at all, so that our own code throws a `TypeError`. */
function misleadingAt(files, step: number): CrashDisk {
  const disk = new CrashDisk(files);
  const read = disk.read.bind(disk);
  let reads = 0;
  disk.read = (name, offset, length, done) =>
    read(name, offset, length, (error, bytes) => done(error, ++reads === step ? undefined : bytes));
  return disk;
}

const quarantined = (files) => [...files.keys()].filter((name) => name.includes("aside")).sort();
const ioError = () => Object.assign(new Error("the cable is loose"), { code: "EIO" });

async function assertHarmless(disk: CrashDisk, files, code: string, expected: string, context: string) {
  const error = await open(storageOn(disk)).catch((failure) => failure);
  assert.equal([error.code, disk.handles, disk.isLocked], [code, 0, false], context);
  assert.equal(quarantined(disk.contents), quarantined(files), context);
  assert.is(textOf(await open(storageOn(disk.afterKill()))), expected, context);
}

test("an I/O error or a bug at any step of a start is reported as such, and quarantines nothing", async () => {
  for (const files of await soundDirectories()) {
    const healthy = new CrashDisk(files);
    let reads = 0;
    healthy.fails = (operation) => operation === "read" && ++reads < 0;
    const expected = textOf(await open(storageOn(healthy)));
    assert.ok(reads > 5 && healthy.operations > reads);
    for (let step = 1; step <= healthy.operations; step++) {
      await assertHarmless(failingAt(files, step, ioError()), files, "StorageFailed", expected, `I/O at ${step}`);
      await assertHarmless(
        failingAt(files, step, new TypeError("a bug")),
        files,
        "Internal",
        expected,
        `bug at ${step}`,
      );
    }
    for (let step = 1; step <= reads; step++)
      await assertHarmless(misleadingAt(files, step), files, "Internal", expected, `read ${step}`);
  }
});

test("the offline tools report no corruption for an I/O error at any step, and never hide a bug", async () => {
  const isCorrupt = [
    async (disk) => (await runAsync(verify(disk, () => {}))).verdict === "damaged",
    async (disk) => (await runAsync(salvage(disk, () => undefined))).corruption !== undefined,
  ];
  for (const files of await soundDirectories()) {
    for (const tool of isCorrupt) {
      const healthy = new CrashDisk(files);
      assert.not(await tool(healthy));
      for (let step = 1; step <= healthy.operations; step++) {
        const [error, bug] = [ioError(), new TypeError("a bug")];
        const outcome = await tool(failingAt(files, step, error)).catch((failure) => failure);
        assert.ok(outcome === error || outcome === false, `I/O at ${step}: ${outcome}`);
        assert.is(await tool(failingAt(files, step, bug)).catch((failure) => failure), bug, `bug at ${step}`);
      }
    }
  }
});

test("bytes of the log or the snapshot that the disk has lost are corruption, in whichever file", async () => {
  const files = await filesOf(life.slice(0, 15));
  const needed = [...files.keys()].filter((name) => !name.startsWith("mark-"));
  assert.ok(needed.some((name) => name.startsWith("snapshot-")));
  for (const lost of needed) {
    const disk = new CrashDisk(files);
    const read = disk.read.bind(disk);
    disk.read = (name, offset, length, done) =>
      read(name, offset, length, name === lost ? () => done(new Unreadable("a bad sector"), undefined) : done);
    const state = await open(storageOn(disk));
    assert.equal([state.setAside?.reason, state.snapshot, state.entries], ["a bad sector", undefined, []], lost);
    assert.is(quarantined(disk.contents).length, files.size + 1, lost);
  }
});

test("a bug in a decoder does not pass for corrupt bytes", () => {
  assert.throws(
    () => tryDecoding(() => undefined.length),
    (error) => error instanceof TypeError,
  );
});

test.run();
