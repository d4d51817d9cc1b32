import { test } from "uvu";
import * as assert from "uvu/assert";
import type { RecordedResult } from "../../../src/kernel/protocol/results.ts";
import type { Storage } from "../../../src/kernel/protocol/storage.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { CrashDisk } from "./crash-disk.ts";
import { close, open, write } from "./drive.ts";
import { storageOn } from "./process-run.ts";

function resultAt(seqno: number): RecordedResult {
  return {
    served: { vid: 2, seqno, hash: 2 ** 53 - 1, runtime: "€".repeat(64) },
    entryVid: 1,
    incarnation: "i".repeat(64),
  };
}

function record(storage: Storage, seqno: number, sync = false): Promise<Error | undefined> {
  return new Promise((resolve) => storage.recordResult?.(resultAt(seqno), sync, resolve));
}

async function diskWithResult(): Promise<CrashDisk> {
  const disk = new CrashDisk();
  const storage = storageOn(disk);
  await open(storage);
  await write(storage, { kind: "identity", incarnation: "one", clusterId: undefined });
  for (const seqno of [1, 2, 3]) assert.is(await record(storage, seqno), undefined);
  return disk.afterKill();
}

test("the newest result survives a killed process without a sync", async () => {
  assert.equal((await open(storageOn(await diskWithResult()))).result, resultAt(3));
});

test("closing waits for the last result", async () => {
  const disk = new CrashDisk();
  for (const make of [
    () => storageOn(disk),
    (
      (memory) => () =>
        memory
    )(memoryStorage()),
  ]) {
    const storage = make();
    await open(storage);
    for (const seqno of [1, 2, 3]) void record(storage, seqno, seqno === 2);
    await close(storage);
    assert.equal((await open(make())).result, resultAt(3));
  }
});

test("a corrupt or cut file counts as none, and the data opens", async () => {
  const files = (await diskWithResult()).contents;
  const whole = files.get("served-result") as Uint8Array;
  for (let at = 0; at < whole.length; at += 7) {
    const flipped = whole.map((byte, index) => (index === at ? byte ^ 4 : byte));
    for (const bytes of [flipped, whole.slice(0, at)]) {
      const state = await open(storageOn(new CrashDisk(new Map(files).set("served-result", bytes))));
      assert.equal([state.result, state.setAside, state.identity?.incarnation], [undefined, undefined, "one"]);
    }
  }
});

test("a file that a crash left half made does not block the next one", async () => {
  const disk = new CrashDisk(new Map((await diskWithResult()).contents).set("served-result.tmp", new Uint8Array(3)));
  const storage = storageOn(disk);
  await open(storage);
  assert.is(await record(storage, 4), undefined);
});

/** Returns what the start has found, and the files after a kill. */
async function runWithProgress(files: Map<string, Uint8Array>, seqno?: number) {
  const disk = new CrashDisk(files);
  const storage = storageOn(disk);
  const { progress } = await open(storage);
  assert.is(await new Promise((done) => storage.beginProgress(done)), undefined);
  if (seqno !== undefined) await new Promise((done) => storage.recordProgress({ answered: resultAt(seqno) }, done));
  return { found: progress?.answered, files: disk.afterKill().contents };
}

test("the progress survives starts that record none, and a corrupt or cut file is replaced", async () => {
  const { files } = await runWithProgress((await diskWithResult()).contents, 4);
  assert.equal((await runWithProgress((await runWithProgress(files)).files)).found, resultAt(4));
  const whole = files.get("progress") as Uint8Array;
  for (const at of [0, 10, 30, 60])
    for (const bytes of [whole.with(at, whole[at]! ^ 4), whole.slice(0, at)]) {
      const next = await runWithProgress(new Map(files).set("progress", bytes), 5);
      assert.equal([next.found, (await runWithProgress(next.files)).found], [undefined, resultAt(5)]);
    }
});

test("a start removes the digests of rows that an earlier release has left", async () => {
  const { files } = await runWithProgress(
    new Map((await diskWithResult()).contents).set("row-digests", new Uint8Array(512)),
  );
  assert.not(files.has("row-digests"));
});

test.run();
