// The log storage keeps the contract on a disk in memory, stops at the first error, and stays small.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { sample } from "../../harness/seeds.ts";
import { testStorage } from "./conformance.ts";
import { CrashDisk } from "./crash-disk.ts";
import { close, codeOf, commit, open, readChunk, save, write, writeChunk } from "./drive.ts";
import { entriesFrom, viewNumbered } from "./model.ts";
import { at, storageOn } from "./process-run.ts";

testStorage({
  name: "log",
  make: () => {
    const disk = new CrashDisk();
    return () => storageOn(disk);
  },
  runs: sample(40, 200),
});

testStorage({
  name: "log in one segment",
  make: () => {
    const disk = new CrashDisk();
    return () => storageOn(disk, 1 << 20);
  },
  runs: sample(20, 100),
});

const failures = suite("log storage on a failing disk");

failures(
  "goes on without a snapshot for which there is no space, and stops where there is none for the log",
  async () => {
    for (const operation of ["create", "append", "sync"]) {
      const disk = new CrashDisk();
      const storage = storageOn(disk, 1 << 20);
      await open(storage);
      await write(storage, { kind: "append", entries: entriesFrom(at(0, 0), 1, 9) });
      await save(storage, at(1, 2), 2);
      disk.code = "ENOSPC";
      disk.fails = (one) => one === operation;
      const writer = storage.writeSnapshot(at(1, 5));
      const written = writeChunk(writer, new Uint8Array(9)).then(() => commit(writer));
      assert.is(await codeOf(written), "StorageFailed", operation);
      disk.fails = () => false;
      writer.abort();
      await write(storage, { kind: "view", view: viewNumbered(2) });
      assert.is([...disk.contents.keys()].filter((name) => name.startsWith("snapshot-")).length, 1, operation);
      await readChunk(storage, at(1, 2), 1);
      await save(storage, at(1, 7), 2);
      disk.fails = (one) => one === "append";
      assert.is(await codeOf(write(storage, { kind: "view", view: viewNumbered(3) })), "StorageFailed");
      disk.fails = () => false;
      assert.is(await codeOf(write(storage, { kind: "view", view: viewNumbered(3) })), "StorageFailed");
    }
  },
);

failures("goes on where there is no space even to remove what is needed no more", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 400);
  await open(storage);
  await write(storage, { kind: "append", entries: entriesFrom(at(0, 0), 1, 9) });
  await save(storage, at(1, 2), 2);
  disk.code = "EDQUOT";
  disk.fails = (operation) => operation === "remove";
  await save(storage, at(1, 5), 2);
  await readChunk(storage, at(1, 5), 1);
  for (let seqno = 9; seqno < 60; seqno += 10)
    await write(storage, { kind: "append", entries: entriesFrom(at(1, seqno), 1, 10, 40) });
  await write(storage, { kind: "base", at: at(1, 5) });
  await save(storage, at(1, 50), 2);
  await write(storage, { kind: "base", at: at(1, 50) });
  await close(storage);
  const next = storageOn(disk, 400);
  assert.is((await open(next)).snapshot?.at.seqno, 50);
  await save(next, at(1, 55), 2);
  disk.fails = () => false;
  await close(next);
  const last = storageOn(disk, 400);
  assert.is((await open(last)).snapshot?.at.seqno, 55);
  assert.is([...disk.contents.keys()].filter((name) => name.startsWith("snapshot-")).length, 1);
});

failures("loses nothing to what a former owner was writing when the directory was taken from it", async () => {
  const name = "log-00000001";
  const before = new CrashDisk();
  const begun = storageOn(before, 1 << 20);
  await open(begun);
  await write(begun, { kind: "view", view: viewNumbered(3) });
  await write(begun, { kind: "append", entries: entriesFrom(at(0, 0), 1, 5) });
  await close(begun);
  const end = before.contents.get(name)!.length;

  const former = new CrashDisk(before.contents);
  const late = storageOn(former, 1 << 20);
  await open(late);
  await write(late, { kind: "append", entries: entriesFrom(at(1, 5), 1, 3, 300) });

  for (const count of [1, 20]) {
    const disk = new CrashDisk(before.contents);
    disk.isSeized = true;
    const storage = storageOn(disk, 1 << 20);
    await open(storage);
    for (let round = 1; round <= count; round++)
      await write(storage, { kind: "promised", instance: 4, ballot: { round, node: "c" } });
    const files = disk.contents;
    const ours = files.get(name)!;
    const theirs = former.contents.get(name)!;
    const both = new Uint8Array(Math.max(ours.length, theirs.length));
    both.set(ours);
    both.set(theirs.subarray(end), end);
    const state = await open(storageOn(new CrashDisk(new Map(files).set(name, both))));
    assert.is(state.promised?.round, count);
    assert.is(state.entries.length, 5);
    assert.is(state.setAside, undefined);
  }
});

failures("leaves the last of the disk to the log", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  disk.left = 3 << 20;
  const small = storage.writeSnapshot(at(1, 5));
  await writeChunk(small, new Uint8Array(9));
  await commit(small);
  const large = storage.writeSnapshot(at(1, 7));
  assert.is(await codeOf(writeChunk(large, new Uint8Array(1 << 20))), "StorageFailed");
  large.abort();
  await write(storage, { kind: "view", view: viewNumbered(2) });
});

failures("stops at the first error and never tries again", async () => {
  for (const operation of ["append", "sync"]) {
    const disk = new CrashDisk();
    const storage = storageOn(disk);
    await open(storage);
    await write(storage, { kind: "identity", incarnation: "i", clusterId: "c" });
    disk.fails = (one) => one === operation;
    const writes = [1, 2].map((vid) => codeOf(write(storage, { kind: "view", view: viewNumbered(vid) })));
    assert.equal(await Promise.all(writes), ["StorageFailed", "StorageFailed"]);
    disk.fails = () => false;
    const before = disk.operations;
    assert.is(await codeOf(write(storage, { kind: "view", view: viewNumbered(3) })), "StorageFailed");
    const writer = storage.writeSnapshot(at(1, 1));
    assert.is(await codeOf(writeChunk(writer, new Uint8Array(1))), "StorageFailed");
    assert.is(await codeOf(readChunk(storage, at(1, 1), 0)), "StorageFailed");
    assert.is(disk.operations, before, "the disk is left alone");
    await close(storage);
    await open(storageOn(disk));
  }
});

failures("during a snapshot, a roll or open are reported too", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 100);
  await open(storage);
  await write(storage, { kind: "append", entries: entriesFrom(at(0, 0), 1, 9) });
  disk.fails = (operation) => operation === "rename";
  assert.is(await codeOf(write(storage, { kind: "truncate", seqno: 5 })), "StorageFailed", "the roll fails");
  await close(storage);
  const again = storageOn(disk, 1 << 20);
  disk.fails = () => false;
  await open(again);
  disk.fails = (operation) => operation === "syncDirectory";
  const writer = again.writeSnapshot(at(1, 3));
  await writeChunk(writer, new Uint8Array(1));
  assert.is(await codeOf(commit(writer)), "StorageFailed");
  await close(again);
  disk.fails = (operation) => operation === "read";
  assert.is(await codeOf(open(storageOn(disk))), "StorageFailed");
  disk.fails = () => false;
  const last = await open(storageOn(disk));
  assert.equal([last.entries.length, last.snapshot], [9, undefined]);
});

failures("of a full disk are over once what the last life left half done is removed", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  await write(storage, { kind: "append", entries: entriesFrom(at(0, 0), 1, 9) });
  await save(storage, at(1, 3), 2);
  await writeChunk(storage.writeSnapshot(at(1, 8)), new Uint8Array(100));
  const restarted = disk.afterKill();
  const snapshots = (): number => [...restarted.contents.keys()].filter((name) => name.startsWith("snapshot-")).length;
  assert.is(snapshots(), 2);
  restarted.fails = (operation) => operation === "append" && snapshots() > 1;
  const { entries, snapshot } = await open(storageOn(restarted, 1 << 20));
  assert.equal([entries.length, snapshot?.at], [9, at(1, 3)]);
});

failures.run();

const economy = suite("log storage");

economy("writes once for everything that came during a sync", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  const before = disk.operations;
  const writes = Array.from({ length: 100 }, (_, index) =>
    write(storage, { kind: "append", entries: entriesFrom(at(1, index), 1, 1) }),
  );
  await Promise.all(writes);
  await close(storage);
  assert.ok(disk.operations - before <= 9, `${disk.operations - before} operations`);
});

economy(
  "writes what has come during a long sync in parts, in order, and goes on in a new segment between them",
  async () => {
    const disk = new CrashDisk();
    const storage = storageOn(disk, 5 << 20);
    await open(storage);
    const done: number[] = [];
    const grown: number[] = [];
    const sizeOf = (): number => [...disk.contents.values()].reduce((sum, { length }) => sum + length, 0);
    let size = sizeOf();
    disk.fails = (operation) => {
      if (operation === "sync") grown.push(sizeOf() - size);
      size = sizeOf();
      return false;
    };
    const writes = Array.from({ length: 40 }, (_, index) =>
      write(storage, {
        kind: "append",
        entries: entriesFrom(at(1, index), 1, 1, index === 9 ? 3 << 20 : 250_000),
      }).then(() => done.push(index)),
    );
    await Promise.all(writes);
    await close(storage);
    assert.equal(
      done,
      writes.map((_, index) => index),
    );
    const [largest, next] = grown.sort((a, b) => b - a);
    assert.ok(largest! < (3 << 20) + 1000, `${largest} bytes at once, for one write`);
    assert.ok(next! > 1 << 20 && next! <= (2 << 20) + 1000, `${next} bytes at once`);
    assert.ok([...disk.contents.keys()].filter((name) => name.startsWith("log-")).length > 2);
    assert.is((await open(storageOn(disk))).entries.length, 40);
  },
);

economy("stays small while the log goes on for ever", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 5000);
  await open(storage);
  let largest = 0;
  for (let round = 0; round < 40; round++) {
    await write(storage, { kind: "append", entries: entriesFrom(at(1, round * 20), 1, 20, 100) });
    const place = at(1, round * 20 + 15);
    await save(storage, place, 2);
    await write(storage, { kind: "base", at: place });
    largest = Math.max(
      largest,
      [...disk.contents.values()].reduce((sum, bytes) => sum + bytes.length, 0),
    );
  }
  assert.ok(largest < 20_000, `${largest} bytes`);
  await close(storage);
  assert.is((await open(storageOn(disk))).entries.length, 5);
});

economy("splits an append of many entries into blocks of a bounded size", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 1 << 24);
  await open(storage);
  await write(storage, { kind: "append", entries: entriesFrom(at(0, 0), 1, 60, 50_000) });
  await close(storage);
  assert.is((await open(storageOn(disk))).entries.length, 60);
});

economy.run();
