// The law: whichever byte of a single node's newest snapshot is corrupt, a salvage reaches the end of its log.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { salvage } from "../../src/offline/salvage.ts";
import { ORIGIN } from "../../src/protocol/view.ts";
import { logStorage } from "../../src/storage/log-storage.ts";
import { runAsync } from "../../src/storage/steps.ts";
import { CrashDisk, randomOf } from "./crash-disk.ts";
import { close, open, save, write } from "./drive.ts";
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
  return { disk, end, previous };
}

test("a salvage rebuilds a corrupt snapshot from the previous one, also after a quarantine", async () => {
  for (let seed = 1; seed <= 100; seed++) {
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
  for (let seed = 1; seed <= 4; seed++) {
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

test("a node of a cluster retains nothing", async () => {
  assert.equal(named((await history(randomOf(1), 2)).disk, "previous-"), []);
});

test("the record of the rows grows and shrinks with the number of tables", async () => {
  const storage = storageOn(new CrashDisk());
  for (const counts of [
    [1, 200],
    [200, 1],
  ]) {
    const records = counts.map((length) => ({
      at: ORIGIN,
      incarnation: "a1",
      digests: Array.from({ length }, (_, n) => [`machine.table${n}`, 2 ** 32 - 1 - n] as const),
    }));
    await open(storage);
    for (const record of records) await new Promise((done) => storage.recordRows(record, false, done));
    await close(storage);
    assert.equal(Reflect.get(await open(storage), "rows"), records[1]);
    await close(storage);
  }
});

test.run();
