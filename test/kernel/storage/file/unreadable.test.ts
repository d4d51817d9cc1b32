// Unreadable bytes count as corruption. A disk that fails as a whole does not.

import fs, { existsSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { salvage } from "../../../../src/cli/offline/salvage.ts";
import { survey } from "../../../../src/cli/offline/survey.ts";
import { type Verification, verify } from "../../../../src/cli/offline/verification.ts";
import { OpenedStorage } from "../../../../src/kernel/replica/opened-storage.ts";
import { viewstampOfState } from "../../../../src/kernel/rsm/state/state-chunks.ts";
import { HEAD_BYTES } from "../../../../src/kernel/storage/blocks.ts";
import { Corruption, Unreadable } from "../../../../src/kernel/storage/errors.ts";
import { fileDisk } from "../../../../src/kernel/storage/file/disk.ts";
import { fileStorage } from "../../../../src/kernel/storage/file.ts";
import { catching, runAsync } from "../../../../src/kernel/storage/steps.ts";
import { LINUX, needing, PATCHABLE_FS } from "../../../harness/needs.ts";
import { CrashDisk } from "../crash-disk.ts";
import { close, codeOf, open, perform, setAside } from "../drive.ts";
import { after, EMPTY, textOf } from "../model.ts";
import { filesOf, life, storageOn } from "../process-run.ts";

const folder = mkdtempSync(join(tmpdir(), "viewstamp-unreadable-"));
const INTACT = textOf(life.slice(0, 5).reduce(after, EMPTY));
/** A file that is there, and whose bytes the system cannot give. */
const LOST = "/proc/self/mem";
let made = 0;

/** A disk that cannot give back this byte of this file. */
function diskWithout(files: ReadonlyMap<string, Uint8Array>, lost: string, place: number): CrashDisk {
  const disk = new CrashDisk(files);
  const { read } = disk;
  disk.read = (name, offset, length, done) => {
    const isHit = name === lost && offset <= place && place < offset + length;
    if (isHit) queueMicrotask(() => done(new Unreadable(`${name} cannot be read`), undefined));
    else read.call(disk, name, offset, length, done);
  };
  return disk;
}

function verified(disk: CrashDisk | ReturnType<typeof fileDisk>): Promise<Verification> {
  return runAsync(verify(disk, () => {}));
}

const unreadable = suite("a place that cannot be read");

unreadable("quarantines the data wherever it is, and the tools say where", async () => {
  for (const [happenings, segmentBytes] of [
    [life.slice(0, 5), 1 << 20],
    [life.slice(0, 15), 400],
  ] as const) {
    const files = await filesOf(happenings, segmentBytes);
    for (const [name, bytes] of files) {
      for (let place = 0; place < bytes.length; place += 23) {
        const where = `${name} at ${place}`;
        const { verdict, files: reports } = await verified(diskWithout(files, name, place));
        const state = await open(storageOn(diskWithout(files, name, place), segmentBytes));
        // The end of a segment that another follows, its seal, counts for nothing.
        if (state.setAside === undefined) assert.is(textOf(state), textOf(happenings.reduce(after, EMPTY)), where);
        assert.is(verdict, state.setAside === undefined ? "sound" : "damaged", where);
        const report = reports.find((one) => one.name === name);
        const [fault] = report?.faults ?? [];
        assert.ok(fault !== undefined && fault.offset <= place && fault.offset + fault.bytes > place, where);
        if (verdict === "damaged") assert.is(report?.state, "damaged", where);
      }
    }
  }
});

unreadable("is not asked for again by a recovery or a verification", async () => {
  const files = await filesOf(life.slice(0, 15), 400);
  for (const [name, bytes] of files) {
    for (let place = 0; place < bytes.length; place += 97) {
      for (const tool of [(disk) => salvage(disk, viewstampOfState), (disk) => verify(disk, () => {})]) {
        const disk = diskWithout(files, name, place);
        const { read } = disk;
        const failed: string[] = [];
        disk.read = (file, offset, length, done) =>
          read(file, offset, length, (error, piece) => {
            if (error instanceof Unreadable) failed.push(`${offset}+${length}`);
            done(error, piece);
          });
        await runAsync(catching(Corruption, tool(disk)));
        assert.equal(failed, [...new Set(failed)], `${name} at ${place}`);
      }
    }
  }
});

unreadable("fails the start of a node that is alone wherever another quarantines, and nothing is changed", async () => {
  const whole = await filesOf(life.slice(0, 15), 400);
  // A node that has caught up since a quarantine, with a leftover file that a start would remove.
  const disk = new CrashDisk(whole);
  const storage = storageOn(disk, 400);
  await open(storage);
  await setAside(storage, "a test", "c1");
  await open(storage);
  await perform(storage, life.slice(0, 2));
  const waiting = disk.contents;
  await perform(storage, life.slice(2, 11));
  await close(storage);
  const caughtUp = disk.contents.set("log-00000099.tmp", new Uint8Array(1));
  let refusals = 0;
  for (const files of [whole, waiting, caughtUp]) {
    for (const [name, bytes] of files) {
      for (let place = 0; place < bytes.length; place += 97) {
        const where = `${name} at ${place}`;
        const [member, alone] = [diskWithout(files, name, place), diskWithout(files, name, place)];
        await OpenedStorage.open(storageOn(member, 400), { id: "a", cluster: [{ id: "a" }, { id: "b" }] });
        const isQuarantined = [...member.contents.keys()].some((one) => one.startsWith("aside") && !files.has(one));
        const error = await OpenedStorage.open(storageOn(alone, 400), {}).then(
          () => {},
          (failure) => failure,
        );
        assert.is(error?.code, isQuarantined ? "StorageFailed" : undefined, where);
        if (!isQuarantined) continue;
        refusals++;
        assert.ok(isDeepStrictEqual(alone.contents, files) && !alone.isLocked, where);
        for (const part of ["the test disk", name, "try again", "list its peers", "viewstamp recover"])
          assert.match(error.message, part);
      }
    }
  }
  assert.ok(refusals > 20);
});

unreadable("is refused only if cluster names no other node, whereas a flipped bit is always quarantined", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const [a, b] = [{ id: "a" }, { id: "b" }];
  for (const [node, expected] of [
    [{ id: "a" }, "StorageFailed"],
    [{ cluster: [a] }, "StorageFailed"],
    [{ id: "a", cluster: [a] }, "StorageFailed"],
    [{ id: "a", cluster: [b] }, "none"],
    [{ cluster: [a, b] }, "none"],
  ]) {
    const opening = OpenedStorage.open(storageOn(diskWithout(files, "log-00000001", 0)), node);
    assert.is(await codeOf(opening), expected, JSON.stringify(node));
  }
  files.get("log-00000001")[30] ^= 1;
  assert.ok((await OpenedStorage.open(storageOn(new CrashDisk(files)), {})).durable.setAside);
});

unreadable("leaves what stands before it to a forced recovery", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const bytes = files.get("log-00000001")!;
  const found = await runAsync(salvage(diskWithout(files, "log-00000001", bytes.length - 40), viewstampOfState));
  assert.is(found.entries.length, 7);
  assert.match(found.corruption ?? "", "cannot be read");
});

unreadable("hides no block of a later sector from the tools, and few reads fail", async () => {
  const files = await filesOf(life.slice(0, 15), 1 << 20);
  const file = { name: "log-00000001", kind: "log", bytes: files.get("log-00000001").length } as const;
  const blocksOn = async (disk) => {
    const offsets = [];
    await runAsync(survey(disk, file, ({ offset, content }) => content.type === "block" && offsets.push(offset)));
    return offsets;
  };
  const all = await blocksOn(new CrashDisk(files));
  assert.ok(all.at(-1) > 1024);
  for (let place = HEAD_BYTES; place < file.bytes; place += 23) {
    const isLater = (offset) => offset >> 9 > place >> 9;
    assert.equal((await blocksOn(diskWithout(files, file.name, place))).filter(isLater), all.filter(isLater));
  }
  // A real disk takes a second for each read that fails.
  const dead = new CrashDisk(files);
  const { read } = dead;
  let failures = 0;
  dead.read = (name, offset, length, done) =>
    offset === 0 ? read.call(dead, name, offset, length, done) : done(new Unreadable(`${++failures}`), undefined);
  await runAsync(survey(dead, { ...file, bytes: 4 << 20 }, () => {}));
  assert.ok(failures < 30, `${failures} reads failed`);
});

needing(unreadable, LINUX)("of a real disk is quarantined", async () => {
  const directory = join(folder, `data-${++made}`);
  const storage = fileStorage(directory);
  await open(storage);
  await perform(storage, life.slice(0, 5));
  await close(storage);
  rmSync(join(directory, "log-00000001"));
  symlinkSync(LOST, join(directory, "log-00000001"));
  assert.is((await verified(fileDisk(directory))).verdict, "damaged");
  const again = fileStorage(directory);
  const { setAside } = await open(again);
  await close(again);
  assert.match(setAside?.reason ?? "", /bytes 0 to 20 of log-00000001 cannot be read.*EIO/);
  assert.ok(existsSync(join(directory, "set-aside")));
  assert.ok(readdirSync(directory).some((name) => /^aside-\d+-log-00000001$/.test(name)));
});

/** Opens where reading fails so often in this way. */
async function openFailing(code: string, times: number): Promise<unknown> {
  const directory = join(folder, `data-${++made}`);
  const storage = fileStorage(directory);
  await open(storage);
  await perform(storage, life.slice(0, 5));
  await close(storage);
  const { read } = fs;
  let left = times;
  const failing = (...args: unknown[]): void => {
    const done = args.at(-1) as (error: Error) => void;
    if (left-- > 0) setImmediate(() => done(Object.assign(new Error(`${code}: made up`), { code })));
    else (read as unknown as (...all: unknown[]) => void)(...args);
  };
  fs.read = failing as unknown as typeof read;
  syncBuiltinESMExports();
  try {
    const again = fileStorage(directory);
    const state = await open(again);
    await close(again);
    return state.setAside === undefined ? textOf(state) : "set aside";
  } catch (error) {
    return await codeOf(Promise.reject(error));
  } finally {
    fs.read = read;
    syncBuiltinESMExports();
  }
}

needing(unreadable, PATCHABLE_FS)("is asked for once more before it is believed", async () => {
  assert.is(await openFailing("EIO", 1), INTACT);
  assert.is(await openFailing("EIO", 2), INTACT, "the mark is lost, and made anew");
  assert.is(await openFailing("EIO", 4), "set aside", "and the log's head after it");
});

needing(unreadable, PATCHABLE_FS)("is not what other errors mean", async () => {
  assert.is(await openFailing("ESTALE", 9), "StorageFailed");
});

needing(unreadable, PATCHABLE_FS)("is not what a bug in a read means, and other errors keep their code", async () => {
  const { read } = fs;
  writeFileSync(join(folder, "some"), "bytes");
  const errorOfRead = (thrown) => {
    fs.read = (...args) => args.at(-1)(thrown);
    syncBuiltinESMExports();
    return new Promise((resolve) => fileDisk(folder).read("some", 0, 5, resolve));
  };
  try {
    const bug = new TypeError("a bug");
    assert.is(await errorOfRead(bug), bug);
    const stale = await errorOfRead(Object.assign(new Error("made up"), { code: "ESTALE" }));
    assert.equal([stale.code, stale.message], ["ESTALE", "some: made up"]);
  } finally {
    fs.read = read;
    syncBuiltinESMExports();
  }
});

unreadable.after(() => rmSync(folder, { recursive: true, force: true }));
unreadable.run();
