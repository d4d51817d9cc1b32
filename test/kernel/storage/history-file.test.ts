// The law: whatever fails and whenever power is lost, a start finds the history of its own snapshot or none, and its
// data is intact.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { NodeStorage, StoredData } from "../../../src/kernel/protocol/node-storage.ts";
import { CrashDisk, randomOf } from "./crash-disk.ts";
import { close, open, save, write } from "./drive.ts";
import { storageOn } from "./process-run.ts";

const historyAt = (seqno: number): Uint8Array => new Uint8Array(3000).fill(seqno);
const found = (disk: CrashDisk): Promise<StoredData> => open(storageOn(disk));

/** A seqno that is not in `kept` stands for a snapshot of a release without the file. */
async function run(disk: CrashDisk, seqnos: readonly number[], kept = seqnos): Promise<CrashDisk> {
  const storage = storageOn(disk) as NodeStorage;
  await open(storage);
  await write(storage, { kind: "identity", incarnation: "one", clusterId: undefined });
  for (const seqno of seqnos) {
    await save(storage, { vid: 1, seqno }, 2);
    if (kept.includes(seqno)) storage.keepHistory!({ vid: 1, seqno }, historyAt(seqno));
  }
  await close(storage);
  return disk;
}

test("a start finds the history of the newest snapshot, and of no other", async () => {
  assert.equal((await found(await run(new CrashDisk(), [1, 2, 3]))).history, historyAt(3));
  assert.is((await found(await run(new CrashDisk(), [1, 2], [1]))).history, undefined);
});

test("power may be lost in any operation", async () => {
  const { operations } = await run(new CrashDisk(), [1, 2, 3]);
  let histories = 0;
  for (let crashAt = 1; crashAt < operations; crashAt++) {
    const disk = Object.assign(new CrashDisk(), { crashAt });
    await Promise.race([run(disk, [1, 2, 3]), disk.crashed]);
    for (const left of [disk.afterKill(), ...[1, 2, 3].map((seed) => disk.afterCrash(randomOf(seed * crashAt)))]) {
      const { history, snapshot, setAside } = await found(left);
      assert.is(setAside, undefined);
      if (history === undefined) continue;
      assert.equal(history, historyAt(snapshot!.at.seqno));
      histories++;
    }
  }
  assert.ok(histories > 0);
});

test("a corrupt or cut file counts as none", async () => {
  const files = (await run(new CrashDisk(), [1])).contents;
  const whole = files.get("key-history")!;
  for (let at = 0; at < whole.length; at += at < 60 ? 1 : 700)
    for (const bytes of [whole.with(at, whole[at]! ^ 4), whole.slice(0, at)]) {
      const state = await found(new CrashDisk(new Map(files).set("key-history", bytes)));
      assert.equal([state.history, state.setAside, state.snapshot?.at.seqno], [undefined, undefined, 1]);
    }
});

test("a write that fails, or a disk that is nearly full, costs only the history", async () => {
  const failing = new CrashDisk();
  const create = failing.create.bind(failing);
  failing.create = (name, done) =>
    name === "key-history" ? queueMicrotask(() => done(new Error("EIO"), undefined)) : create(name, done);
  for (const disk of [failing, Object.assign(new CrashDisk(), { left: 20 << 20 })]) {
    await run(disk, [1, 2]);
    assert.equal([disk.contents.has("key-history"), disk.handles], [false, 0]);
    assert.is((await found(disk)).snapshot?.at.seqno, 2);
  }
});

test.run();
