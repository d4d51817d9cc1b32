// The watermark file exposes a lost end of the log, which the log itself cannot show.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logStorage } from "../../../src/kernel/storage/log-storage.ts";
import { CrashDisk, randomOf } from "./crash-disk.ts";
import { close, codeOf, open, perform } from "./drive.ts";
import { after, EMPTY, textOf } from "./model.ts";
import { filesOf, life, SMALL_SEGMENT, storageOn } from "./process-run.ts";

type Files = ReadonlyMap<string, Uint8Array>;

function lastLogIn(files: Files): string {
  return [...files.keys()]
    .filter((name) => name.startsWith("log-"))
    .sort()
    .at(-1)!;
}

async function reasonFor(files: Files): Promise<string | undefined> {
  return (await open(storageOn(new CrashDisk(files)))).setAside?.reason;
}

const test = suite("the end of a log");

test("that is cut off or zeroed, with all its later marks, is missed", async () => {
  for (const [happenings, segmentBytes] of [
    [life.slice(0, 5), 1 << 20],
    [life, SMALL_SEGMENT],
  ] as const) {
    const files = await filesOf(happenings, segmentBytes);
    const name = lastLogIn(files);
    const bytes = files.get(name)!;
    for (let end = 0; end < bytes.length; end += 3) {
      const zeroed = bytes.slice().fill(0, end);
      assert.ok((await reasonFor(new Map(files).set(name, bytes.slice(0, end)))) !== undefined, `cut at ${end}`);
      if (bytes[end] !== 0) assert.ok((await reasonFor(new Map(files).set(name, zeroed))) !== undefined, `from ${end}`);
    }
  }
});

test("that is an older copy of itself is missed, also after a kill", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  const earlier: Uint8Array[] = [];
  for (const what of life.slice(0, 10)) {
    earlier.push(disk.contents.get("log-00000001")!);
    await perform(storage, [what]);
  }
  const killed = disk.afterKill().contents;
  assert.is(textOf(await open(storageOn(new CrashDisk(killed)))), textOf(life.slice(0, 10).reduce(after, EMPTY)));
  for (const [count, copy] of earlier.entries())
    assert.match(
      (await reasonFor(new Map(killed).set("log-00000001", copy))) ?? "nothing",
      "flushed through byte",
      `${count}`,
    );
  await close(storage);
});

test("that is another file, or gone with all of its log, is missed", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  // The same node, had it begun a second time: every record is the same.
  const twin = new CrashDisk(new Map([["log-00000001", new Uint8Array(0)]]));
  const begun = storageOn(twin, 1 << 20);
  await open(begun);
  await perform(begun, life.slice(0, 5));
  const mark = twin.contents.get("mark-00000002")!;
  assert.is(await reasonFor(new Map(files).set("mark-00000001", mark)), "log-00000002 is missing");
  assert.is(await reasonFor(new Map([["mark-00000001", mark]])), "the log is missing");
  const other = new CrashDisk();
  await open(logStorage({ disk: other, randomId: () => "00000000000000ff", defer: queueMicrotask }));
  const another = new Map(files).set("mark-00000001", other.contents.get("mark-00000001")!);
  assert.match((await reasonFor(another)) ?? "", "log-00000001 was replaced by a different file");
});

test("is known beside a foreign mark, which is gone after the next start", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const bytes = files.get("log-00000001")!;
  const beside = new Map(files).set("mark-00000099", new Uint8Array([1, 2, 3]));
  assert.ok((await reasonFor(new Map(beside).set("log-00000001", bytes.slice(0, -1)))) !== undefined);
  const disk = new CrashDisk(beside);
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  await close(storage);
  assert.equal(
    [...disk.contents.keys()].filter((name) => name.startsWith("mark-")),
    ["mark-00000099"],
  );
  const cut = new Map(disk.contents).set("log-00000001", disk.contents.get("log-00000001")!.slice(0, -1));
  assert.ok((await reasonFor(cut)) !== undefined, "it is a mark like any other now");
});

test("is known without its mark too, but for the last batch: so earlier versions have left it", async () => {
  const files = await filesOf(life.slice(0, 5), 1 << 20);
  const bytes = files.get("log-00000001")!;
  const unmarked = new Map([["log-00000001", bytes]]);
  const disk = new CrashDisk(unmarked);
  const storage = storageOn(disk, 1 << 20);
  assert.is(textOf(await open(storage)), textOf(life.slice(0, 5).reduce(after, EMPTY)));
  await close(storage);
  assert.ok(disk.contents.has("mark-00000001"), "it is marked from now on");
  assert.is(await reasonFor(new Map(unmarked).set("log-00000001", bytes.slice(0, -1))), undefined);
});

test("that a sync has failed to save is on the disk once a start has given it away", async () => {
  const disk = new CrashDisk();
  const storage = storageOn(disk, 1 << 20);
  await open(storage);
  await perform(storage, life.slice(0, 4));
  disk.fails = (operation) => operation === "sync";
  assert.is(await codeOf(perform(storage, life.slice(4, 5))), "StorageFailed");
  const restarted = disk.afterKill();
  const state = textOf(await open(storageOn(restarted, 1 << 20)));
  assert.is(state, textOf(life.slice(0, 5).reduce(after, EMPTY)), "it can be read");
  for (let seed = 0; seed < 8; seed++)
    assert.is(textOf(await open(storageOn(restarted.afterCrash(randomOf(seed))))), state, `seed ${seed}`);
});

test.run();
