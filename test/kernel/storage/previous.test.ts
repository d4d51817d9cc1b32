// The law: whichever byte of a single node's newest snapshot is corrupt, a salvage reaches the end of its log.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { salvage } from "../../../src/cli/offline/salvage.ts";
import { ORIGIN } from "../../../src/kernel/protocol/view.ts";
import { isCorruptSnapshot } from "../../../src/kernel/storage/errors.ts";
import { fileStorage } from "../../../src/kernel/storage/file.ts";
import { logStorage } from "../../../src/kernel/storage/log-storage.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { sample } from "../../harness/seeds.ts";
import { CrashDisk, randomOf } from "./crash-disk.ts";
import { close, codeOf, open, readChunk, save, write } from "./drive.ts";
import { entriesFrom, viewNumbered } from "./model.ts";

let ids = 0;
const randomId = () => `${++ids}`.padStart(16, "0");
const storageOn = (disk, segmentBytes = 300) =>
  logStorage({ disk, randomId, defer: queueMicrotask, segmentBytes, keepsPrevious: true });
const named = (disk, prefix) => [...disk.contents.keys()].filter((name) => name.startsWith(prefix));

async function history(random, nodes, segmentBytes?) {
  const disk = new CrashDisk();
  const storage = storageOn(disk, segmentBytes);
  const [self] = viewNumbered(1).members;
  const acceptors = [self, { ...self, id: "z", incarnation: "z1" }].slice(0, nodes);
  await open(storage);
  await write(storage, { kind: "identity", incarnation: self.incarnation, clusterId: "c1" });
  await write(storage, { kind: "view", view: { ...viewNumbered(1), members: acceptors, acceptors } });
  let [end, newest, previous, base] = [ORIGIN, ORIGIN, ORIGIN, ORIGIN];
  const grow = async () => {
    for (let count = 1 + Math.floor(random() * 5); count > 0; count--) {
      await write(storage, { kind: "append", entries: entriesFrom(end, 1, 2, 40) });
      end = { vid: 1, seqno: end.seqno + 2 };
    }
    if (random() < 0.4) await close(storage).then(() => open(storage));
  };
  for (let rounds = 1 + Math.floor(random() * 12); rounds > 0; rounds--) {
    await grow();
    [previous, newest] = [newest, end];
    if (random() < 0.5) await grow();
    await save(storage, newest, 2);
    if (random() < 0.5) await grow();
    const at = random() < 0.5 ? previous : newest;
    if (at !== base) await write(storage, { kind: "base", at });
    base = at;
  }
  await close(storage);
  return { disk, end, newest, previous };
}

test("a salvage rebuilds a corrupt snapshot from the previous one, also after a quarantine", async () => {
  for (let seed = 1; seed <= sample(20, 100); seed++) {
    const random = randomOf(seed);
    const { disk, end, previous } = await history(random, 1);
    assert.ok(named(disk, "previous-snapshot").length <= 1 && named(disk, "previous-log").length <= 15, `seed ${seed}`);
    const files = disk.contents;
    const bytes = files.get(named(disk, "snapshot-")[0]);
    bytes[Math.floor(random() * bytes.length)] ^= 1;
    const corrupt = new CrashDisk(files);
    if (seed % 2 === 0) assert.ok((await open(storageOn(corrupt))).setAside);
    const { base, entries } = await runAsync(salvage(corrupt, () => undefined));
    assert.is(base.seqno, previous.seqno, `seed ${seed}`);
    assert.equal([entries.length, entries.at(-1)?.seqno], [end.seqno - base.seqno, end.seqno], `seed ${seed}`);
  }
});

test("an old snapshot whose file is missing counts as removed, alone and in a cluster", async () => {
  for (const nodes of [1, 2]) {
    const { disk, end } = await history(randomOf(1), nodes);
    const directory = mkdtempSync(join(tmpdir(), "viewstamp-previous-"));
    try {
      for (const [name, bytes] of disk.contents) writeFileSync(join(directory, name), bytes);
      const storage = fileStorage(directory);
      await open(storage);
      rmSync(join(directory, named(disk, "snapshot-")[0]));
      const next = { vid: 1, seqno: end.seqno + 2 };
      await write(storage, { kind: "append", entries: entriesFrom(end, 1, 2, 40) });
      await save(storage, next, 2);
      await write(storage, { kind: "base", at: next });
      await close(storage);
      assert.equal((await open(storage)).snapshot?.at, next);
      await close(storage);
    } finally {
      rmSync(directory, { recursive: true });
    }
  }
});

test("a salvage finds the previous snapshot that a quarantine of 0.7.0 did not cover", async () => {
  const { disk, end, previous } = await history(randomOf(1), 1, 100_000);
  const files = [...disk.contents].filter(([name]) => !name.startsWith("snapshot-"));
  const isPrevious = ([name]) => name.startsWith("previous-");
  // That release chose the quarantine's number without looking at these files.
  const started = new CrashDisk(new Map(files.filter((file) => !isPrevious(file))));
  assert.ok((await open(storageOn(started))).setAside);
  const left = new CrashDisk(new Map([...started.contents, ...files.filter(isPrevious)]));
  const { base, entries } = await runAsync(salvage(left, () => undefined));
  assert.ok(previous.seqno > 0);
  assert.equal([base.seqno, entries.at(-1)?.seqno], [previous.seqno, end.seqno]);
});

test("a power loss at any step of a snapshot leaves a previous one", async () => {
  for (let seed = 1; seed <= sample(1, 4); seed++) {
    const random = randomOf(seed);
    const before = await history(random, 1);
    const end = { vid: 1, seqno: before.end.seqno + 1 };
    for (let step = 1, isOver = false; !isOver; step++) {
      const disk = new CrashDisk(before.disk.contents);
      const storage = storageOn(disk);
      await open(storage);
      await write(storage, { kind: "append", entries: entriesFrom(before.end, 1, 1, 40) });
      disk.crashAt = disk.operations + step;
      const saving = save(storage, end, 2).then(() => write(storage, { kind: "base", at: end }));
      isOver = await Promise.race([saving.then(() => close(storage)).then(() => true), disk.crashed.then(() => false)]);
      const left = disk.afterCrash(random);
      const restarted = storageOn(left);
      await open(restarted);
      await close(restarted);
      const files = left.contents;
      files.get(named(left, "snapshot-")[0]).fill(0, 60);
      const { entries } = await runAsync(salvage(new CrashDisk(files), () => undefined));
      assert.is(entries.at(-1)?.seqno, end.seqno, `seed ${seed}, step ${step}`);
    }
  }
});

/** Flips a bit in the last chunk of the newest snapshot. */
function corruptSnapshot(disk) {
  const bytes = disk.contents.get(named(disk, "snapshot-").at(-1));
  bytes[bytes.length - 1] ^= 1;
}

test("a snapshot that cannot even be opened for EIO can be replaced, but other errors fail the storage", async () => {
  for (const code of ["EIO", "ESTALE"]) {
    const { disk: before, newest } = await history(randomOf(1), 1);
    const disk = new CrashDisk(before.contents);
    const storage = storageOn(disk);
    await open(storage);
    disk.read = (...args) => queueMicrotask(() => args.at(-1)(Object.assign(new Error("open"), { code })));
    assert.is(isCorruptSnapshot(await readChunk(storage, newest, 1).catch((error) => error)), code === "EIO");
  }
});

test("replacing a corrupt snapshot keeps the previous one, also through a power loss at any step", async () => {
  for (let seed = 1; seed <= sample(2, 8); seed++) {
    const random = randomOf(seed);
    const { disk: before, end, newest } = await history(random, 1);
    const spares = named(before, "previous-snapshot");
    const at = seed % 2 === 0 ? newest : end;
    for (let step = 1, isOver = false; !isOver; step++) {
      const context = `seed ${seed}, step ${step}`;
      const disk = new CrashDisk(new Map([...before.contents].map(([name, bytes]) => [name, bytes.slice()])));
      const storage = storageOn(disk);
      await open(storage);
      corruptSnapshot(disk);
      assert.ok(isCorruptSnapshot(await readChunk(storage, newest, 1).catch((error) => error)), context);
      storage.dropPrevious();
      disk.crashAt = disk.operations + step;
      const saving = save(storage, at, 2).then(() => write(storage, { kind: "base", at }));
      isOver = await Promise.race([saving.then(() => close(storage)).then(() => true), disk.crashed.then(() => false)]);
      const left = disk.afterCrash(random);
      assert.equal(named(left, "previous-snapshot"), spares, context);
      if (isOver) {
        assert.is(named(disk, "snapshot-").length, 1, context);
        assert.equal((await open(storageOn(left))).snapshot.at, at, context);
        corruptSnapshot(left);
      }
      const { base, entries } = await runAsync(salvage(new CrashDisk(left.contents), () => undefined));
      assert.is((entries.at(-1) ?? base).seqno, end.seqno, context);
    }
  }
});

test("a replacement that is corrupt too fails the storage, unless it was read to its end or replaced since", async () => {
  const outcomeAfter = async (between) => {
    const { disk, newest } = await history(randomOf(1), 1);
    const storage = storageOn(disk);
    await open(storage);
    for (const then of [() => between(storage, newest), () => {}]) {
      corruptSnapshot(disk);
      assert.is(await codeOf(readChunk(storage, newest, 1)), "StorageFailed");
      await then();
    }
    return codeOf(write(storage));
  };
  const replacing = (then) => (storage, at) => save(storage, at, 2).then(() => then(storage, at));
  assert.is(await outcomeAfter(replacing((storage, at) => readChunk(storage, at, 0))), "StorageFailed");
  assert.is(await outcomeAfter(replacing((storage, at) => readChunk(storage, at, 1))), "none");
  assert.is(await outcomeAfter(replacing((storage, at) => save(storage, at, 2))), "none");
  // A caller that ignores the corruption must not go on for ever.
  const readsAgain = (storage, at) => codeOf(readChunk(storage, at, 1));
  assert.is(await outcomeAfter(readsAgain), "StorageFailed");
});

test("a node of a cluster retains nothing", async () => {
  assert.equal(named((await history(randomOf(1), 2)).disk, "previous-"), []);
});

test.run();
